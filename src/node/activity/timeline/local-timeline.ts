/** Searches one node's records without blocking the node, and erases the expired ones. */
import type { TraceTarget } from '../../../api/methods/traces.js';
import { isInternalChannel } from '../../../core/channels/internal-names.js';
import type { Mesh } from '../../../core/mesh/mesh.js';
import { recordTime } from '../../../runtime/record-time.js';
import { setSharedInterval } from '../../../runtime/timers.js';
import type { Clients } from '../../admin/connection-list.js';
import type { Period } from './record-table.js';
import type { Records } from './records.js';
import {
  type FoundConnections,
  type FoundMessages,
  findConnections,
  findMessages,
  type Leads,
  type OpenConnection,
} from './search.js';
import { SlicedWork } from './slices.js';

const ERASE_INTERVAL_MS = 600_000;
const MAX_PENDING_SEARCHES = 16;

/** Receives null if too many searches are waiting. */
type Done<Found> = (found: Found | null) => void;

export class LocalTimeline {
  private readonly work = new SlicedWork();
  private readonly stopErasing = setSharedInterval(ERASE_INTERVAL_MS, () =>
    this.work.run(this.records.eraseExpired(recordTime())),
  );

  constructor(
    private readonly mesh: Pick<Mesh, 'subscriptions'>,
    private readonly clients: Clients,
    private readonly records: Records,
  ) {}

  connections(target: TraceTarget, period: Period, done: Done<FoundConnections>): void {
    this.search(findConnections(this.records, target, period, this.openConnections(target)), done);
  }

  messages(target: TraceTarget, period: Period, leads: Leads, done: Done<FoundMessages>): void {
    this.search(findMessages(this.records, target, period, leads), done);
  }

  close(): void {
    this.stopErasing();
    this.work.close();
  }

  private search<Found>(steps: Generator<void, Found>, done: Done<Found>): void {
    if (this.work.pending >= MAX_PENDING_SEARCHES) done(null);
    else this.work.run(steps, done);
  }

  /** A channel's open connections are left out, because there can be very many. The live trace counts them. */
  private *openConnections({ user, client: id }: TraceTarget): Generator<OpenConnection> {
    for (const client of user === '' ? [this.clients.connection(id)] : this.clients.connectionsOf(user)) {
      if (client === undefined) continue;
      yield { client, channels: this.mesh.subscriptions.channelsOf(client).filter((name) => !isInternalChannel(name)) };
    }
  }
}

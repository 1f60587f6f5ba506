/** Exchanges the record of the last backup between the nodes with data directories, so that it outlasts any one disk. */
import * as z from 'zod';
import type { Mesh } from '../../core/mesh/mesh.js';
import { jsonCodec, type PeerRequest, type Responses } from '../../core/peers/request.js';
import { backupRecord } from '../../storage/files/backup-record-file.js';
import type { LocalRecord } from './local-record.js';

/** A request can fail without a change of the view, so the exchange is also repeated at this interval. */
const REFRESH_MS = 60_000;

/** `clusterId` is null if the sender's disk belongs to no cluster yet. */
const offer = z.object({ clusterId: z.string().nullable(), record: backupRecord.nullable() });
const reply = offer.extend({ isSaved: z.boolean() });

export type Offer = z.output<typeof offer>;
export type Reply = z.output<typeof reply>;

export class RecordExchange {
  private readonly request: PeerRequest<Offer, Reply>;
  private askedDigest = '';
  private askedAt = 0;

  /** `local` is undefined if this node has no data directory. */
  constructor(
    private readonly mesh: Mesh,
    private readonly local: LocalRecord | undefined,
  ) {
    const type = {
      op: 'cluster-backup.record',
      request: jsonCodec((value) => offer.safeParse(value).data),
      response: jsonCodec((value) => reply.safeParse(value).data),
    };
    this.request = mesh.cluster.defineRequest(type, (offered: Offer, respond: (reply: Reply) => void) => {
      void this.accept(offered).then((isSaved) => respond({ ...this.ownOffer(), isSaved }));
    });
  }

  /** Sends an offer to all members with data directories, which may include this node. */
  send(offered: Offer): Promise<Responses<Reply>> {
    const { nodeId, cluster } = this.mesh;
    const nodes = [...(this.local === undefined ? [] : [nodeId]), ...cluster.membersWithDisks()];
    return new Promise((resolve) =>
      nodes.length === 0 ? resolve(new Map()) : this.request.sendToAll(offered, resolve, nodes),
    );
  }

  /** Exchanges records if the members have changed or a refresh is due. */
  async tick(): Promise<void> {
    const { cluster } = this.mesh;
    if (!cluster.isViewAcked()) return;
    if (cluster.digest() === this.askedDigest && performance.now() - this.askedAt < REFRESH_MS) return;
    this.askedDigest = cluster.digest();
    this.askedAt = performance.now();
    for (const replied of (await this.send(this.ownOffer())).values()) if (replied !== null) await this.accept(replied);
  }

  private ownOffer(): Offer {
    return { clusterId: this.mesh.storage.status()?.clusterId ?? null, record: this.local?.current ?? null };
  }

  /** Ignores the record of a node that was started with the disk of another cluster. */
  private async accept({ clusterId, record }: Offer): Promise<boolean> {
    const ownId = this.ownOffer().clusterId;
    if (this.local === undefined || (clusterId !== null && ownId !== null && clusterId !== ownId)) return false;
    return this.local.merge(record);
  }
}

/**
 * Warns about hooks that miss presence or occupancy events. Only the full node that leads a channel reports its events,
 * so a hook misses some if a full node lacks it, and all if only gateways have it.
 */
import { pusherApps } from '../../config/sections/pusher.js';
import { jsonCodec, NO_BODY, type PeerRequest, type Responses } from '../../core/peers/request.js';
import { setSharedInterval } from '../../runtime/timers.js';
import type { NodeComponents } from '../build.js';
import type { NodeOptions } from '../running-node.js';

const CHECK_INTERVAL_MS = 30_000;
const MAX_NAMED_NODES = 5;

interface Hook {
  /** The name travels between nodes and must never change. */
  readonly name: string;
  /** Explains how to receive the events of the nodes that lack the hook. */
  readonly remedy: string;
}

export class HookCoverage {
  private readonly request: PeerRequest<null, readonly string[]>;
  readonly stop = setSharedInterval(CHECK_INTERVAL_MS, () => this.check());

  constructor(
    private readonly node: NodeComponents,
    private readonly options: NodeOptions,
  ) {
    const response = jsonCodec<readonly string[]>((value) => (Array.isArray(value) ? value : undefined));
    this.request = node.mesh.cluster.defineRequest({ op: 'hooks.list', request: NO_BODY, response }, (_, respond) =>
      respond(this.hooks().map(({ name }) => name)),
    );
  }

  /** Compares this node's hooks with those of the full nodes, and logs each new warning. */
  check(): void {
    const { mesh, state } = this.node;
    if (!state.open || state.leaving) return;
    const fullNodes = mesh.cluster.members().flatMap(({ nodeId }) => (mesh.cluster.isGateway(nodeId) ? [] : nodeId));
    if (fullNodes.length === 0 || this.hooks().length === 0) this.report(new Map());
    else this.request.sendToAll(null, (responses) => this.report(responses), fullNodes.sort());
  }

  private report(responses: Responses<readonly string[]>): void {
    const { config, state, log } = this.node;
    const warnings = this.hooks().flatMap(({ name, remedy }) => {
      if ((name === 'on_occupancy' || name === 'onOccupancy') && config.occupancy.channels.length === 0)
        return `${name} never runs, because occupancy.channels is empty; list the channels there on every node`;
      const lacking = [...responses].flatMap(([nodeId, names]) => (names?.includes(name) === false ? nodeId : []));
      if (lacking.length === 0) return [];
      const nodes =
        lacking.slice(0, MAX_NAMED_NODES).join(', ') + (lacking.length > MAX_NAMED_NODES ? ' and others' : '');
      return `${name} misses events, because only the full node that leads a channel reports them, and it is not configured on ${nodes}; ${remedy}`;
    });
    for (const warning of warnings) if (!state.hookWarnings?.includes(warning)) log.warn(warning);
    state.hookWarnings = warnings;
  }

  private hooks(): Hook[] {
    const { config, scripts } = this.node;
    const hooks: Hook[] = [];
    for (const kind of ['presence', 'occupancy'] as const) {
      if (config[kind].webhooks.length > 0)
        hooks.push({ name: `${kind}.webhooks`, remedy: 'set it on every full node' });
      if (scripts.some((script) => script.loaded && script.defines(`on_${kind}`)))
        hooks.push({
          name: `on_${kind}`,
          remedy: `give every full node a listener with this script, even if no client connects to it, or set ${kind}.webhooks there`,
        });
    }
    if (this.options.onOccupancy !== undefined)
      hooks.push({ name: 'onOccupancy', remedy: 'set occupancy.webhooks on every full node instead' });
    for (const { id, webhooks } of pusherApps(config.servers))
      for (const event of ['channel_occupied', 'channel_vacated', 'member_added', 'member_removed'] as const)
        if (webhooks.some(({ events }) => events.includes(event)))
          hooks.push({
            name: `the ${event} webhook of Pusher app ${id}`,
            remedy: 'give every full node a listener with this app, even if no client connects to it',
          });
    return hooks;
  }
}

import type { Frame } from '../../../src/core/frames/index.js';
import type { Peer } from '../../../src/core/peers/peer.js';
import type { PeerTable } from '../../../src/core/peers/peer-table.js';
import type { ChannelState } from '../../../src/core/routing/channel-state.js';
import { ChannelTable } from '../../../src/core/routing/channel-table.js';
import { Interests } from '../../../src/core/routing/interest.js';
import type { Owners } from '../../../src/core/routing/owners.js';
import { testClock } from '../test-clock.js';

/**
 * Creates node `m` with peers `x`, `y` and `z`. A channel's name starts with its owners unless `moved` overrides them.
 * `run` returns the frames sent.
 */
export function setup(besides = 0) {
  const { clock, pass } = testClock();
  const logged: string[] = [];
  const nodes = ['x', 'y', 'z'].map((nodeId) => {
    const sendControl = (frame: Frame): void => {
      if (frame.kind !== 'register') return void logged.push(`${nodeId} ${frame.kind}`);
      const names = frame.channels.map((name, i) => `${frame.off.includes(i) ? '-' : '+'}${name}`);
      logged.push(`${nodeId} ${frame.first}: ${names.join(' ')}`);
    };
    return { nodeId, session: {} as object | null, inView: true, sendQueue: { sendControl, takesControl: true } };
  });
  const [x, y, z] = nodes as unknown as Peer[];
  const moved = new Map<string, string>();
  const ownersOf = (channel: ChannelState): string[] => {
    const owners = [...(moved.get(channel.name) ?? channel.name.split('-')[0])];
    channel.owned = owners.includes('m');
    return owners;
  };
  const copies: string[] = [];
  const waiting: (() => void)[] = [];
  const progressed: string[] = [];
  const channels = new ChannelTable();
  const interests = new Interests(
    channels,
    {
      selfId: 'm',
      digest: 'd',
      inView: nodes,
      all: () => nodes,
      find: (id: string) => nodes.find(({ nodeId }) => nodeId === id),
    } as unknown as PeerTable,
    { of: ownersOf, owns: (channel: ChannelState) => ownersOf(channel).includes('m') } as unknown as Owners,
    {
      added: ({ name }, _nodeId, done) => {
        copies.push(`+${name}`);
        waiting.push(done);
      },
      removed: ({ name }) => void copies.push(`-${name}`),
    },
    clock,
    { registerBatchMs: 10, lingerMs: 100, walkChannels: 2, subscriptionBytes: 800_000_000 },
    ({ name }) => void progressed.push(name),
    () => (besides === 0 ? null : Array(besides).fill(null).values()),
  );
  const run = (ms: number): string[] => {
    pass(ms);
    return logged.splice(0);
  };
  const want = (...names: string[]): void => {
    for (const name of names) interests.want(channels.get(name));
  };
  const unwant = (name: string): void => interests.unwant(channels.get(name));
  const isKnown = (name: string): boolean => interests.acknowledged(channels.get(name));
  return { interests, channels, nodes, x, y, z, moved, copies, waiting, progressed, run, want, unwant, isKnown };
}

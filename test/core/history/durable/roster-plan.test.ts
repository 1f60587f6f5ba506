import t from 'tap';
import { mergeLogs, openRosters, type RosterLog } from '../../../../src/core/history/durable/model/roster.js';
import { type NodeState, RosterPlanner } from '../../../../src/core/history/durable/roster/roster-plan.js';
import { disk, disks, roster, rosterLog } from './fixtures.js';

const ABC = rosterLog(roster(4, 'abc'));

function node(nodeId: string, rosters: RosterLog | null, more: Partial<NodeState> = {}): NodeState {
  return {
    ...disk(nodeId),
    bootstrap: 3,
    coldStartMs: 30_000,
    restartGraceMs: 0,
    overdue: [],
    replicas: 3,
    durableRuleSets: [],
    ancestry: null,
    clock: { wallTime: 0, runningMs: null, downtimeMs: 0 },
    version: 0,
    rosters,
    replacesDamaged: false,
    hasStreams: false,
    rules: [],
    forgetting: [],
    uptimeMs: 0,
    wasActive: true,
    role: 'member',
    isFull: false,
    isRetired: false,
    term: 0,
    transfer: 'running',
    ...more,
  };
}

const planOf = (states: NodeState[]) => new RosterPlanner(() => 'new').plan(states, 9);

/** Summarizes the plan as "members/voters", as the obstacle with its nodes, or as the disks to discard. */
function plan(...states: NodeState[]): string {
  const result = planOf(states);
  if (result.kind === 'wait') return `${result.obstacle.reason} ${result.obstacle.nodes.join('')}`.trim();
  if (result.kind === 'discard') return `discard ${result.diskIds.join('')}`;
  const { members, voters } = openRosters(result.log).at(-1)!;
  return [members, voters].map((list) => list.map(({ diskId }) => diskId).join('')).join('/');
}

t.test('RosterPlanner: starts a cluster only with enough empty disks', async (t) => {
  t.equal(plan(node('a', null), node('b', null)), 'bootstrap ab');
  t.equal(plan(node('a', null), node('b', null), node('c', null)), 'ABC/ABC');
  t.equal(plan(node('a', null, { bootstrap: 1 })), 'A/A');
  t.equal(plan(node('a', null, { bootstrap: 1 }), node('b', null)), 'bootstrap ab', 'the highest setting applies');
});

t.test('RosterPlanner: does not start a cluster on a damaged store until the node is forgotten', async (t) => {
  const damaged = { bootstrap: 1, replacesDamaged: true };
  t.equal(plan(node('a', null, damaged)), 'damaged a');
  t.equal(plan(node('a', null, { ...damaged, forgetting: ['a'] })), 'A/A');
});

t.test('RosterPlanner: requires a majority of the voters of every open roster', async (t) => {
  t.equal(plan(node('a', ABC), node('b', ABC)), 'AB/ABC');
  t.equal(plan(node('a', ABC), node('d', null), node('e', null)), 'majority bc');
  t.equal(plan(node('a', ABC), node('b', null, { diskId: 'X' })), 'majority bc', 'a new disk is not a voter');
  const growing = rosterLog(roster(4, 'abc'), roster(5, 'abcdef'));
  t.equal(plan(node('a', ABC), node('b', ABC), node('c', growing)), 'majority def');
});

t.test('RosterPlanner: identifies nodes by their disks, so node IDs may change', async (t) => {
  t.equal(plan(node('x', ABC, { diskId: 'A' }), node('y', ABC, { diskId: 'B' })), 'AB/ABC');
});

t.test('RosterPlanner: waits for all members after a cold start, until the timeout', async (t) => {
  const cold = { wasActive: false };
  t.equal(plan(node('a', ABC, cold), node('b', ABC, cold)), 'cold_start c');
  t.equal(plan(node('a', ABC, { ...cold, uptimeMs: 30_000 }), node('b', ABC, cold)), 'AB/ABC');
  t.equal(plan(node('a', ABC, cold), node('b', ABC, cold), node('c', null, { ...cold, diskId: 'X' })), 'ABX/ABX');
});

t.test('RosterPlanner: needs two members unless a single-node cluster has never had three', async (t) => {
  const leaving = { role: 'leaving' } as const;
  t.equal(plan(node('a', ABC), node('b', ABC, leaving), node('c', ABC, leaving)), 'members');
  const pair = rosterLog({ ...roster(2, 'ab'), minMembers: 1 });
  t.equal(plan(node('a', pair), node('b', pair, leaving)), 'A/A');
  const grown = planOf([node('a', pair), node('b', pair), node('c', null)]);
  t.equal(grown.kind === 'form' && openRosters(grown.log).at(-1)!.minMembers, 2);
});

t.test('RosterPlanner: leaves out full disks only if two members remain', async (t) => {
  const full = { isRetired: true };
  t.equal(plan(node('a', ABC), node('b', ABC), node('c', ABC, full)), 'AB/ABC');
  t.equal(plan(node('a', ABC), node('b', ABC, full), node('c', ABC, full)), 'ABC/ABC');
});

t.test('RosterPlanner: forgets only missing disks, and discards a forgotten disk that returns', async (t) => {
  t.equal(plan(node('a', ABC, { forgetting: ['b'] }), node('d', null)), 'majority c');
  t.equal(plan(node('a', ABC, { forgetting: ['b', 'c'] }), node('d', null)), 'AD/AD');
  t.equal(plan(node('a', ABC, { forgetting: ['b', 'c'] }), node('b', ABC), node('c', ABC)), 'ABC/ABC');
  const without = { ...rosterLog(roster(5, 'ad')), forgotten: disks('bc') };
  t.equal(plan(node('a', without), node('b', ABC), node('d', without)), 'discard B');
});

t.test('RosterPlanner: never combines different clusters or copies of one disk', async (t) => {
  const other = { ...rosterLog(roster(1, 'xyz')), clusterId: 'other' };
  t.equal(plan(node('a', ABC), node('b', ABC), node('x', other)), 'foreign abx');
  t.equal(plan(node('a', ABC), node('b', ABC), node('x', ABC, { diskId: 'B' })), 'duplicate_disk bx');
  const [withoutB, withoutA] = ['b', 'a'].map((name) => ({ ...ABC, forgotten: disks(name) }));
  t.equal(plan(node('a', withoutB), node('b', withoutA)), 'foreign ab');
  const interrupted = { ...rosterLog(null, roster(1, 'xyz')), clusterId: 'other' };
  t.equal(plan(node('a', ABC), node('b', ABC), node('x', interrupted)), 'discard X');
  t.equal(plan(node('a', ABC), node('b', ABC), node('x', interrupted, { hasStreams: true })), 'foreign abx');
});

t.test('mergeLogs: keeps the newest settled roster and the newest of each later composition', async (t) => {
  const merged = mergeLogs([
    rosterLog(roster(1, 'abc'), roster(2, 'ab'), roster(5, 'bc', 'abc'), roster(6, 'abc')),
    rosterLog(roster(4, 'abc'), roster(7, 'bc', 'abc')),
  ]);
  t.strictSame(
    openRosters(merged).map(({ number }) => number),
    [4, 6, 7],
  );
});

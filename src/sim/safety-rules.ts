/**
 * The names of the rules that the simulator can switch off one at a time, to show that each is needed (`lumesh sim --without`).
 * world/sim-mesh.ts implements each disabled variant.
 */

/** Rule name → its number in docs/routing.md and what the node does when it is left out. */
export const RULES = {
  'sync-after-registers': { rule: 2, without: 'the sync mark is promised before the registrations were sent' },
  settled: { rule: 3, without: 'a subscribe is acknowledged before all members know this view' },
  'versioned-register-ack': {
    rule: 4,
    without: 'any acknowledgement of a channel counts, not only the latest version',
  },
  'all-owners-acknowledge': { rule: 5, without: 'one owner is enough to acknowledge a subscribe' },
  'unsynced-members-included': { rule: 6, without: 'an owner answers with its directory alone' },
  'owner-check': { rule: 6, without: 'a node answers whatever it owns and whatever the asker takes for the view' },
  'digest-equality': { rule: 7, without: 'an answer counts whatever view it comes from' },
  'mismatched-announcements-included': { rule: 7, without: 'members that announced another view are not sent to' },
  'lease-wait': { rule: 9, without: 'an owner acknowledges new interest without waiting for lease holders' },
  'holder-clock-from-sending': { rule: 9, without: 'a lease counts from the arrival of the answer' },
  'leases-survive': { rule: 10, without: 'lease records are forgotten on view changes and session loss' },
  'gen-in-digest': { rule: 11, without: 'a member that refuted its death looks like the one that died' },
  'join-gate': { rule: 12, without: 'a node is ready before it met everybody' },
  'merge-members': { rule: 12, without: 'members named in HELLO, ACCEPT, ANN and ANN_ACK are not merged' },
  'history-barrier': { rule: 'H1', without: 'a new sequencer starts before it knows every copy' },
  'history-replicate-first': { rule: 'H2', without: 'a message is delivered before all keepers have it' },
  'history-fence': { rule: 'H3', without: 'a keeper takes entries from anybody' },
  'history-forget': { rule: 'H4', without: 'copies of nodes that are no keepers are left where they are' },
  'history-own-epoch': { rule: 'H5', without: 'who takes a stream over goes on under the epoch of the one before' },
  'read-after-acknowledgement': {
    rule: 'recover 2',
    without: 'what was missed is read before the mesh knows of the subscriber',
  },
  'presence-roll': {
    rule: 'presence 1',
    without: 'nobody compares what the sequencer has with what each node says in each session and view',
  },
  'presence-of-the-dead': { rule: 'presence 2', without: 'the clients of a dead node stay' },
  'list-after-keepers': { rule: 'presence 3', without: 'a list is answered before all keepers have what it tells' },
  'told-to-keepers': { rule: 'presence 4', without: 'the keepers do not know how far the world outside was told' },
  'presence-before-confirmation': {
    rule: 'presence 5',
    without: 'a subscribe is confirmed before the sequencer has recorded the member',
  },
  'presence-corrections': {
    rule: 'presence 6',
    without: 'events that hooks received during a partition are not corrected',
  },
  'presence-view-repair': {
    rule: 'presence 7',
    without: 'subscribers to join and leave events are not sent what a gap hid',
  },
  'hold-while-reading': { rule: 'recover 3', without: 'live messages are not held back while what was missed is read' },
} as const;

export type SafetyRule = keyof typeof RULES;
export const RULE_NAMES = Object.keys(RULES) as readonly SafetyRule[];

/**
 * What happens to a mesh that its operator wants to know afterwards. Names and words only: a line of the log that carries one of
 * them as its field `event` is kept by the node besides being written (node/admin/event-log.ts), for `/v1/events` and the console.
 */
export const EVENTS = {
  ready: 'The node is ready: it takes clients.',
  bootstrapped: 'The node started a new cluster because its seeds refused the connection.',
  leaving: 'The node leaves the mesh politely.',
  joined: 'A node has become a member.',
  suspected: 'A member does not answer; it has some time to do so.',
  cleared: 'A suspected member has answered.',
  dead: 'A member was given up: it did not answer in time.',
  left: 'A member has left politely.',
  detour: 'This node and a member do not reach each other; their messages go through another one.',
  moved: 'The address that others are told of this node is none of its machine any more: restart the node.',
  replaced: 'A member came back as a new process before its end was known.',
  gap: 'Messages may have been missed; scripts were told (on_gap).',
  limit: 'Something was given up because of a bound or a fault; the reason says which.',
  stalled:
    'The process stood still for more than a second; the CPU time says whether it was busy or did not get to run.',
  script_failed: 'A callback of a script ended with an error.',
  webhook_failed: 'A webhook did not take what it was told.',
  rules_differ: 'Members have different rules of history: nothing is recovered until they are the same.',
  scripts_reloaded: 'Changed scripts have taken over.',
  scripts_refused: 'Changed scripts do not load; the running ones stay.',
  certificate_replaced: 'New certificates hold for new connections.',
  certificate_refused: 'Changed certificates cannot be used; the old ones stay.',
  certificate_ends: 'A certificate in use has ended, or does so within a week.',
  settings_changed: 'A changed configuration was taken over.',
  settings_refused: 'A changed configuration cannot be used; the running one stays.',
  wrong_login: 'Somebody gave a wrong name or password to the API, or wanted what their deps do not allow.',
} as const;

export type EventName = keyof typeof EVENTS;

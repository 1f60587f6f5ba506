/** Who is on a channel, as programs have it that hold a node: promises, and `info` as a value. */
import { notThere } from '../api/operations.js';
import { validateChannelName } from '../core/channel-name.js';
import type { PresenceOutcome } from '../core/message.js';
import { infoOf } from '../core/presence/entry-codec.js';
import { validateLimit } from '../core/presence/local-presence.js';
import { MeshError } from '../errors.js';
import type { RunningNode } from '../node/running-node.js';

/** Who is on a channel. */
export interface PresenceAnswer {
  /** Clients, and different users among them; all without a user count as one. */
  readonly clients: number;
  readonly users: number;
  /** `members` are all of them. */
  readonly complete: boolean;
  readonly members: readonly { readonly client: string; readonly user: string; readonly info: unknown }[];
}

/** Somebody came, is shown with something else, or went; with the counts after it. */
export interface PresenceChange {
  readonly event: 'join' | 'update' | 'leave';
  readonly client: string;
  readonly user: string;
  readonly info: unknown;
  readonly clients: number;
  readonly users: number;
}

/** The list, of which each change is told until `close`. */
export interface FollowedPresence extends PresenceAnswer {
  close(): void;
}

export function presence(
  { mesh }: RunningNode,
  channel: string,
  options: { limit?: number } = {},
): Promise<PresenceAnswer> {
  return new Promise((resolve, reject) => {
    const problem = validateChannelName(channel) ?? validateLimit(options.limit);
    if (problem !== null) return reject(new MeshError('invalid_argument', problem));
    mesh.presence(channel, options, (outcome) => {
      if (outcome.ok) resolve(thereOf(outcome));
      else reject(notThere(channel, outcome.reason));
    });
  });
}

export function followPresence(
  { mesh }: RunningNode,
  channel: string,
  changed: (change: PresenceChange) => void,
): Promise<FollowedPresence> {
  return new Promise((resolve, reject) => {
    const problem = validateChannelName(channel) ?? validateCallback('changed', changed);
    if (problem !== null) return reject(new MeshError('invalid_argument', problem));
    const close = mesh.followPresence(
      channel,
      (change) => invokeUserCallback(() => changed({ ...change, info: infoOf(change.info) })),
      (outcome) => {
        if (outcome.ok) resolve({ ...thereOf(outcome), close: () => close() });
        else reject(notThere(channel, outcome.reason));
      },
    );
  });
}

/** Runs the program's own function. */
export function invokeUserCallback(own: () => void): void {
  try {
    own();
  } catch (error) {
    // Its own bug, and its process to end: but not in the middle of a delivery to others.
    queueMicrotask(() => {
      throw error;
    });
  }
}

/** Else the first call would end the program, far from the mistake. */
export const validateCallback = (name: string, given: unknown): string | null =>
  typeof given === 'function' ? null : `${name} must be a function, not ${typeof given}`;

function thereOf({ clients, users, complete, members }: Extract<PresenceOutcome, { ok: true }>): PresenceAnswer {
  const list = members.map(({ client, user, info }) => ({ client, user, info: infoOf(info) }));
  return { clients, users, complete, members: list };
}

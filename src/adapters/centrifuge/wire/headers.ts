/**
 * What a publication says beside its data: which client published it, or the tags that a back end gave it. On its way through the mesh
 * that is in the message's headers, as the JSON that clients get.
 */
import type { Fields } from './frames.js';
import { writeJson } from './json.js';
import { Payload } from './payload.js';
import { memberText } from './raw-json.js';

interface Said {
  readonly info?: {
    readonly user: string;
    readonly client: string;
    readonly conn_info?: unknown;
    readonly chan_info?: unknown;
  };
  readonly tags?: Readonly<Record<string, string>>;
}

interface Publisher {
  readonly user: string;
  readonly socket: { readonly id: string };
  readonly info: Payload | null;
  readonly subscriptions: ReadonlyMap<string, { readonly info: Payload | null }>;
}

/** Who published, as others see the client on that channel. */
export function infoOf({ user, socket, info, subscriptions }: Publisher, channel: string): string {
  const chan_info = subscriptions.get(channel)?.info ?? undefined;
  return writeJson({ info: { user, client: socket.id, conn_info: info ?? undefined, chan_info } });
}

export function tagsOf(tags: Readonly<Record<string, string>>): string {
  return Object.keys(tags).length > 0 ? writeJson({ tags }) : '';
}

/** Behind the members of a publication that is written by hand. */
export const membersOf = (headers = ''): string => (headers === '' ? '' : `,${headers.slice(1, -1)}`);

export function fieldsOf(headers = ''): Fields {
  if (headers === '') return {};
  const { info, tags }: Said = JSON.parse(headers);
  if (info === undefined) return { tags };
  const payloadOf = (name: 'conn_info' | 'chan_info'): Payload | undefined =>
    info[name] === undefined ? undefined : Payload.ofText(memberText(headers, ['info', name]));
  return { info: { ...info, conn_info: payloadOf('conn_info'), chan_info: payloadOf('chan_info') }, tags };
}

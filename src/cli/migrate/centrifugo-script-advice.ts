/** Writes the Lua code that replaces those settings of Centrifugo that lumesh leaves to a script, for `lumesh migrate`. */
import { packagePath } from '../../runtime/package-path.js';
import { type Message, message } from './centrifugo-messages.js';
import { hasProxy } from './centrifugo-proxies.js';
import type { Namespace, Source } from './centrifugo-source.js';

const PERSONAL = 'client.subscribe_to_user_personal_channel.';
const INVALID_JSON = 'select(2, mix.json_decode(request.data))';
const INVALID_DATA: Readonly<Record<string, string>> = {
  json: `request.data and ${INVALID_JSON}`,
  json_object: `request.data and (${INVALID_JSON} or not request.data:find("^%s*{"))`,
};
const NEEDS_SCRIPT: readonly Message['name'][] = [
  'channelRegex',
  'dataFormat',
  'privatePrefix',
  'personalChannel',
  'mapProxy',
];

const luaString = (text: string): string => JSON.stringify(text);
const escapePattern = (text: string): string => text.replace(/[$%()*+.?[\]^-]/g, '%$&');

/** Must run after the proxies, permissions and maps are converted. */
export function adviseScript(source: Source): void {
  const advice = new Map<string, Message>();
  const defaultFormat = dataFormat(source, 'channel.');
  for (const namespace of source.namespaces) {
    const { path } = namespace;
    const refuse = (condition: string, code: number): string =>
      `if ${conditionFor(source, namespace)}${condition} then return false, ${code} end`;
    if (source.peek(`${path}channel_regex`))
      advice.set(`${path}channel_regex`, message('channelRegex', refuse('not request.channel:find(PATTERN)', 107)));
    const isInvalid = INVALID_DATA[dataFormat(source, path) ?? defaultFormat ?? ''];
    if (isInvalid) advice.set(`${path}publication_data_format`, message('dataFormat', refuse(isInvalid, 107)));
  }
  const prefix = String(source.take('channel.private_prefix') ?? '$');
  if (prefix !== '$') {
    const isPrivate = `request.channel:find(${luaString(`^${escapePattern(prefix)}`)})`;
    const code = `if ${isPrivate} and not request.granted then return false, 103 end`;
    advice.set('channel.private_prefix', message('privatePrefix', code));
  }
  const personal = personalChannel(source);
  if (personal !== null) advice.set(`${PERSONAL}enabled`, personal);
  for (const [path, text] of advice) source.drop(path, text);
  if ([...source.reasons.values()].some(({ name }) => NEEDS_SCRIPT.includes(name)))
    source.warn(message('script', packagePath('lua/entry.centrifuge.lua')));
}

/** Returns the start of a Lua condition that selects the channels of a namespace. */
function conditionFor(source: Source, { name, privateName }: Namespace): string {
  const find = (pattern: string): string => `request.channel:find(${luaString(`^${pattern}`)})`;
  if (name !== null && privateName !== undefined && privateName !== `$${name}`)
    return `(${find(escapePattern(name))} or ${find(escapePattern(privateName))}) and `;
  if (name !== null) return `${find(`%$?${escapePattern(name)}`)} and `;
  if (source.namespaces.length === 1) return '';
  return `not request.channel:find(${luaString(escapePattern(source.namespaceBoundary()))}) and `;
}

const dataFormat = (source: Source, path: string): string | undefined =>
  source.oneOf(`${path}publication_data_format`, ['json', 'json_object', 'binary']);

function personalChannel(source: Source): Message | null {
  const namespace = source.take(`${PERSONAL}personal_channel_namespace`);
  if (!source.peek(`${PERSONAL}enabled`)) return null;
  const prefix = `${namespace === undefined ? '' : namespace + source.namespaceBoundary()}#`;
  // The bundled script needs its own on_connect for the proxies.
  if (hasProxy(source)) return message('personalChannelWithProxy', prefix);
  const result = `{ channels = { ${luaString(prefix)} .. request.user } }`;
  const code = `function on_connect(_, request) if request.user ~= "" then return ${result} end end`;
  return message('personalChannel', code);
}

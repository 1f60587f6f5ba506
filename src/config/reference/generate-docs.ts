/** Generates docs/reference/configuration.md from the schema. A test checks that the committed file is current. */

import { isDeepStrictEqual } from 'node:util';
import { SECRET_FILE } from '../sections/fields.js';
import { type Setting, settings } from './introspection.js';

const HEAD = `# Configuration

lumesh reads its settings from a YAML file, environment variables and command-line flags. Flags override variables, and variables override the file.
Every setting has a default, so \`lumesh start\` also runs without any configuration.

\`\`\`yaml
cluster:
  bind: 0.0.0.0                      # accept nodes from other machines
  seeds: [10.0.0.1:6788, 10.0.0.2:6788]
  secret: "…"                        # the same on all nodes; generate it with openssl rand -hex 32
servers:
  - port: 6790
\`\`\`

- The file is the one named by \`FILE\`, \`--config FILE\` or \`LUMESH_CONFIG\`, or else \`./lumesh.yaml\`. It may be UTF-8 or UTF-16.
- Values in the file may contain \`\${NAME}\` and \`\${NAME:-default}\`; write \`$\${\` for a literal \`\${\`. An unset variable is an error.
- A secret that looks like a variable in another syntax, such as \`$JWT_SECRET\` or \`%JWT_SECRET%\`, is an error. To use such text as a secret, put it in a file.
- A number such as \`10.000\` is an error, because the dot could be a thousands separator.
- Durations may have a unit (\`10s\`, \`5m\`, \`1h\`), and so may sizes (\`64MB\`, \`2MiB\`; both are powers of 1024).
- A variable's name is the setting's path in upper case, such as \`LUMESH_CLUSTER_SEEDS=a:6788,b:6788\` or \`LUMESH_DRAIN_SECONDS=5\`. An empty
  variable counts as unset, unless that would leave \`clients.token\` without a key. An index selects a list item, or an item of the default list: \`LUMESH_SERVERS_0_PORT=7000\`.
- A \`LUMESH_*\` variable that is not a setting causes [a warning or an error](cli.md#unknown-variables).
- If \`servers\` is not set, the node opens two listeners: WebSocket on port 6790 and Centrifugo on port 6791. Setting only a listener's \`bind\` neither adds nor enables it.
- A flag sets one setting by its path: \`--set cluster.seeds=a:6788,b:6788 --set servers.0.port=7000\`.
- [\`lumesh config print\`](cli.md#config-print) shows the effective settings, and [\`lumesh config check\`](cli.md#config-check) validates them.
- If any settings are unknown, invalid or in conflict, the node lists all errors and exits with code 2 without starting.
- A setting that is listed with a second name ending in \`File\` can be read from a file, whose surrounding blank lines are ignored. The file of a previous secret may be empty, which means that there is none. If different sources set both forms, the source with the higher precedence wins. Secrets are never printed or logged.
- Settings marked *live* can be [changed without a restart](../deployment.md#reloading-the-configuration).
- Boolean settings and listener options accept \`true\`, \`yes\`, \`on\` or \`1\`, and \`false\`, \`no\`, \`off\` or \`0\`.
- Relative paths are resolved from the configuration file's directory, or from the working directory if there is no file. TLS files are always resolved from the working directory.

\`npm run docs\` generates this page from \`src/config/schema.ts\`. In the tables, \`0\` in a path stands for any list index, and a range means integers unless it is marked as decimal.
`;

const TOP_LEVEL = 'Top-level settings';
const PRESENCE_WEBHOOKS = '[`presence.webhooks`](#presence)';

/** Returns the configuration reference as Markdown. */
export function configurationDoc(): string {
  const all = settings();
  const files = new Set(all.filter(isFileForm).map(({ path }) => path));
  const listed = all.filter(({ path }) => !files.has(path) && !path.startsWith('occupancy.webhooks.'));
  const parts = [...new Set([TOP_LEVEL, ...listed.map(groupOf)])].map((group) => {
    const members = listed.filter((setting) => groupOf(setting) === group);
    const repeated = members.filter((setting) => isLiveCopyOfPresenceWebhook(setting, all));
    const rows = members
      .filter((setting) => !repeated.includes(setting))
      .map((setting) => row(setting, files.has(`${setting.path}File`)));
    if (repeated.length > 0) {
      const names = repeated.map(({ path }) => `\`${path}\``).join(', ');
      rows.push('', `These settings are the same as in ${PRESENCE_WEBHOOKS}, and all are *live*: ${names}.`);
    }
    if (group === 'occupancy') rows.push('', `\`occupancy.webhooks\` has the same settings as ${PRESENCE_WEBHOOKS}.`);
    return `## ${group}\n\n| Setting | Default | Values | Description |\n|---|---|---|---|\n${rows.join('\n')}\n`;
  });
  return `${HEAD}\n${parts.join('\n')}`;
}

/** The introduction describes the settings that only name a file with another setting's value, so they need no row. */
const isFileForm = ({ doc }: Setting): boolean =>
  doc.startsWith(SECRET_FILE) || /^A file that contains `\w+`\.$/.test(doc);

const groupOf = ({ path }: Setting): string => (path.includes('.') ? path.split('.')[0] : TOP_LEVEL);

/** Returns true for a live setting of another kind of webhook that is otherwise equal to one of `presence.webhooks`. */
function isLiveCopyOfPresenceWebhook(setting: Setting, all: readonly Setting[]): boolean {
  const path = setting.path.replace(/^.+\.webhooks\./, 'presence.webhooks.');
  if (path === setting.path) return false;
  const original = all.find((other) => other.path === path);
  return isDeepStrictEqual({ ...original, live: true }, { ...setting, path });
}

function row(setting: Setting, hasFile: boolean): string {
  const { path } = setting;
  const key = path.split('.').at(-1);
  const names = `\`${path}\`${hasFile ? `, \`${key}File\`` : ''}`;
  const isSize = setting.unit === 'bytes' && typeof setting.fallback === 'number';
  const fallback = isSize ? size(setting.fallback as number) : JSON.stringify(setting.fallback);
  const description = `${setting.doc}${setting.live ? ' *live*' : ''}`;
  const cells = [names, fallback === undefined ? '' : `\`${fallback}\``, values(setting), description];
  return `| ${cells.map((text) => text.replaceAll('|', '\\|').replaceAll('\n', ' ')).join(' | ')} |`;
}

/** Shortens the description of the accepted values. The unit of a count is left to the setting's description. */
function values({ expected, unit = '' }: Setting): string {
  const [, type, min, max] = /^(integer|number) (\S+) to (\S+)$/.exec(expected) ?? [];
  if (type === undefined) return expected.replace('true or false', 'boolean').replace('one of ', '');
  if (unit === 'bytes') return `${size(Number(min))}–${size(Number(max))}`;
  const range = `${min}–${max}${/^(s|ms|MB|%)$|\//.test(unit) ? ` ${unit}` : ''}`;
  return type === 'number' ? `${range}, decimal` : range;
}

/** Writes a size as the configuration accepts it, in the largest unit that is exact. */
function size(bytes: number): string {
  const units = ['', 'KiB', 'MiB', 'GiB'];
  const power = units.findLastIndex((_, i) => i === 0 || (bytes > 0 && bytes % 1024 ** i === 0));
  return `${bytes / 1024 ** power}${units[power]}`;
}

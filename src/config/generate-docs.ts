/** Generates docs/reference/configuration.md from the schema. A test checks that the committed file is current. */

import { type Setting, settings } from './introspection.js';
import { documentedPath } from './renamed.js';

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
- If \`servers\` is not set, the node opens two listeners: WebSocket on port 6790 and Centrifugo on port 6791 ([Centrifugo compatibility](../compatibility/centrifugo.md)).
- A flag sets one setting by its path: \`--set cluster.seeds=a:6788,b:6788 --set servers.0.port=7000\`.
- \`lumesh config print\` shows every setting with its value and source, as YAML that you can use as a starting point. \`lumesh config check FILE\` checks the settings and loads the scripts.
- If any settings are unknown, invalid or in conflict, the node lists all errors and exits with code 2 without starting.
- Every secret can be read from a file with the matching \`…File\` setting, or with \`valueFile\` for a listener option. If different sources set both forms, the source with the higher precedence wins. Secrets are never printed or logged.
- Settings marked *live* are reloaded on SIGHUP or when the file changes. If the new file is invalid, the node logs the errors and keeps its current settings.
- Boolean settings and listener options accept \`true\`, \`yes\`, \`on\` or \`1\`, and \`false\`, \`no\`, \`off\` or \`0\`.
- Relative paths are resolved from the configuration file's directory, or from the working directory if there is no file. TLS files are always resolved from the working directory.

\`npm run docs\` generates this page from \`src/config/schema.ts\`. In the tables, \`0\` in a path stands for any list index.
`;

/** Returns the configuration reference as Markdown. */
export function configurationDoc(): string {
  const groups = new Map<string, Setting[]>();
  for (const setting of settings()) {
    const group = documentedPath(setting.path).split('.')[0];
    groups.set(group, [...(groups.get(group) ?? []), setting]);
  }
  const parts = [...groups].map(
    ([group, rows]) =>
      `## ${group}\n\n| Setting | Default | Type | Description |\n|---|---|---|---|\n${rows.map(row).join('\n')}\n`,
  );
  return `${HEAD}\n${parts.join('\n')}`;
}

function row(setting: Setting): string {
  const fallback = setting.fallback === undefined ? '' : `\`${JSON.stringify(setting.fallback)}\``;
  const expected = [setting.expected, setting.unit].filter(Boolean).join(', ');
  const isRenamed = documentedPath(setting.path) !== setting.path;
  const former = isRenamed ? ` The former name \`${setting.path.split('.').at(-1)}\` is also accepted.` : '';
  const live = setting.live ? ' *live*' : '';
  return `| \`${documentedPath(setting.path)}\` | ${cell(fallback)} | ${cell(expected)} | ${cell(setting.doc)}${former}${live} |`;
}

function cell(text: string): string {
  return text.replaceAll('|', '\\|').replaceAll('\n', ' ');
}

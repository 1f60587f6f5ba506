/** Generates docs/reference/configuration.md from the schema. A test checks that the committed file is current. */

import { type Setting, settings } from './introspection.js';
import { documentedPath } from './renamed.js';

const HEAD = `# Configuration

One YAML file, then the environment, then flags; the later one wins. \`lumesh start\` without any of them runs with the defaults.

\`\`\`yaml
cluster:
  bind: 0.0.0.0                      # else only nodes of this machine can join
  seeds: [10.0.0.1:6788, 10.0.0.2:6788]
  secret: "…"                        # the same on all: openssl rand -hex 32
servers:
  - port: 6790
\`\`\`

- The file is the one named by \`FILE\`, \`--config FILE\` or \`LUMESH_CONFIG\`, or else \`./lumesh.yaml\`. It may be UTF-8 or UTF-16.
- Values in the file may contain \`\${NAME}\` and \`\${NAME:-default}\`; write \`$\${\` for a literal \`\${\`. An unset variable is an error.
- Durations may have a unit (\`10s\`, \`5m\`, \`1h\`), and so may sizes (\`64MB\`, \`2MiB\`; both are powers of 1024).
- A variable's name is the setting's path in upper case, such as \`LUMESH_CLUSTER_SEEDS=a:6788,b:6788\` or \`LUMESH_DRAIN_SECONDS=5\`. An empty
  variable is unset. An index selects a list item, or an item of the default list: \`LUMESH_SERVERS_0_PORT=7000\`.
- Without \`servers\` there are two: WebSocket on 6790, and clients of Centrifugo on 6791 ([Centrifugo compatibility](../compatibility/centrifugo.md)).
- Flags: \`--set cluster.seeds=a:6788,b:6788 --set servers.0.port=7000\`.
- \`lumesh config print\` shows every setting with its value and where it came from, as a file to begin with; \`lumesh config check FILE\` checks the settings and loads the scripts.
- Unknown settings, wrong types and broken rules are reported all at once; the process exits with 2 and nothing has started.
- Every secret has a \`…File\` twin that names a file with it (of the two the later source wins), keys of tokens in \`servers.0.options.0.valueFile\`. Secrets are never printed or logged.
- *live* settings are taken over on SIGHUP or when the file changes; a broken file changes nothing and the log says why.
- Relative paths start at the configuration file's folder, without a file at the working directory.

The table is written by \`npm run docs\` from \`src/config/schema.ts\`. \`0\` in a path stands for any item of the list.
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

/** Merges the Prometheus output of several nodes, adding a `node` label to each series to keep them distinct. */

interface Family {
  /** The HELP and TYPE lines, without duplicates. */
  readonly head: string[];
  readonly series: string[];
}

/** `texts` holds each node's ID and its metrics in text format 0.0.4. */
export function mergeMetrics(texts: readonly (readonly [nodeId: string, text: string])[]): string {
  const families = new Map<string, Family>();
  for (const [nodeId, text] of [...texts].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const label = `node="${nodeId.replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n')}"`;
    let family: Family | undefined;
    for (const line of text.split('\n')) {
      const named = /^# (HELP|TYPE) (\S+)/.exec(line);
      if (named !== null) {
        const [, kind, name] = named;
        family = families.get(name) ?? { head: [], series: [] };
        families.set(name, family);
        if (!family.head.some((known) => known.startsWith(`# ${kind} `))) family.head.push(line);
      } else if (line !== '') family?.series.push(labelled(line, label));
    }
  }
  return [...families.values()].flatMap(({ head, series }) => [...head, ...series, '']).join('\n');
}

/** Adds a label to a sample of the form `name{a="b"} 1` or `name 1`. */
function labelled(line: string, label: string): string {
  const name = /^[^\s{]+/.exec(line)?.[0] ?? '';
  const rest = line.slice(name.length);
  return rest.startsWith('{') ? `${name}{${label},${rest.slice(1)}` : `${name}{${label}}${rest}`;
}

/** Several nodes' metrics in one text of Prometheus' format: each series gets the label `node`, so that none hides another one. */

interface Family {
  /** Its HELP and TYPE lines, once. */
  readonly head: string[];
  readonly series: string[];
}

/** `texts`: each node's id and what it shows, in the text format 0.0.4. */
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

/** `name{a="b"} 1` and `name 1`, with one label more. */
function labelled(line: string, label: string): string {
  const name = /^[^\s{]+/.exec(line)?.[0] ?? '';
  const rest = line.slice(name.length);
  return rest.startsWith('{') ? `${name}{${label},${rest.slice(1)}` : `${name}{${label}}${rest}`;
}

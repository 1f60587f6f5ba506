/** Comments in the YAML files that commands write. */
import { isMap, isNode, isScalar, isSeq } from 'yaml';

/** Puts each text before its key; `path` is that of `node`, with a dot at its end. */
export function comment(node: unknown, path: string, texts: ReadonlyMap<string, string>): void {
  if (isSeq(node)) node.items.forEach((item, i) => comment(item, `${path}${i}.`, texts));
  if (!isMap(node)) return;
  for (const [i, { key, value }] of node.items.entries()) {
    const full = `${path}${isScalar(key) ? key.value : key}`;
    const text = texts.get(full);
    if (text !== undefined && isNode(key)) {
      key.commentBefore = text.replace(/^/gm, ' ');
      key.spaceBefore = i > 0 && text.includes('\n');
    }
    comment(value, `${full}.`, texts);
  }
}

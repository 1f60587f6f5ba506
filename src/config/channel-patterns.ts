/** Reads and compares the channel patterns of the configuration. */

export const PLACEHOLDERS = /\{(?:user|claims\.[^{}]+)\}/g;

/**
 * Splits a rule into its patterns. Channel names may contain commas, as in `dialog#{user},*`, so a comma separates patterns only
 * next to white space, or if each part is a pattern with a fixed beginning, as in `news.*,chat.*`.
 */
export function patternsOf(text: string): string[] {
  return (text.match(/\S+/g) ?? []).flatMap((word) => {
    const pattern = word.replace(/^,+|,+$/g, '');
    const parts = pattern.split(',');
    return pattern === '' ? [] : parts.every((part) => /^[^*{].*(\*|\{user\}|\{claims\.)/.test(part)) ? parts : pattern;
  });
}

/**
 * Returns true if `pattern` matches every channel that `other` matches. Validation compares all pairs of patterns, so compiling a
 * regular expression here would block a reload.
 */
export function covers(pattern: string, other: string): boolean {
  let star = pattern.indexOf('*');
  if (star < 0) return pattern === other;
  if (!other.startsWith(pattern.slice(0, star))) return false;
  let at = star;
  for (let next = pattern.indexOf('*', star + 1); next >= 0; star = next, next = pattern.indexOf('*', star + 1)) {
    const piece = pattern.slice(star + 1, next);
    const found = other.indexOf(piece, at);
    if (found < 0) return false;
    at = found + piece.length;
  }
  const suffix = pattern.slice(star + 1);
  return other.endsWith(suffix) && at <= other.length - suffix.length;
}

/** Returns true if some channel matches both patterns. */
export function overlaps(a: string, b: string): boolean {
  if (!a.includes('*') || !b.includes('*')) return covers(a, b) || covers(b, a);
  const [startA, startB] = [a, b].map((pattern) => pattern.slice(0, pattern.indexOf('*')));
  const [endA, endB] = [a, b].map((pattern) => pattern.slice(pattern.lastIndexOf('*') + 1));
  return (startA.startsWith(startB) || startB.startsWith(startA)) && (endA.endsWith(endB) || endB.endsWith(endA));
}

/** Returns null for malformed JSON, so that a faulty peer cannot stop the node. */
export function parseJsonOrNull(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

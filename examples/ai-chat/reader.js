/** Reads an answer from its stream. It uses only `fetch`, so it also works without the Vercel AI SDK. */

/** Longer than the listener's `longPollSeconds`, so that it expires only if the network has failed silently. */
const TIMEOUT_MS = 30_000;
const MAX_FAILURES = 120;
/** Discards the text before it on the same line. JSON never contains this control character unescaped. */
export const CANCEL_LINE = '\x18';

/**
 * Yields the JSON value of each line until the stream is closed. After any failure, it continues at the last offset.
 * `renewUrl` must return the stream's URL with a new token.
 */
export async function* readLines(url, renewUrl, signal) {
  const decoder = new TextDecoder();
  let [offset, rest, failures] = ['-1', '', 0];
  for (;;) {
    const { status, headers, bytes } = await poll(`${url}&live=long-poll&offset=${offset}`, signal);
    if (status === 200 || status === 204) {
      failures = 0;
      offset = headers.get('stream-next-offset');
      // A response can end in the middle of a line, or of a character.
      const lines = (rest + decoder.decode(bytes, { stream: true })).split('\n');
      rest = lines.pop();
      for (const line of lines) if (line !== '') yield JSON.parse(line.split(CANCEL_LINE).at(-1));
      if (headers.has('stream-closed')) return;
      continue;
    }
    const isTemporary = status === 0 || status === 401 || status === 429 || status >= 500;
    if (!isTemporary || ++failures > MAX_FAILURES) throw new Error(`Cannot read the answer (status ${status}).`);
    if (failures > 1) await new Promise((resolve) => setTimeout(resolve, 500 + Math.random() * 1000));
    // The old URL may work again, even if the backend is down.
    url = await renewUrl().catch(() => url);
  }
}

/** Returns the status 0 for a network error. */
async function poll(url, signal) {
  try {
    const response = await fetch(url, {
      signal: AbortSignal.any([AbortSignal.timeout(TIMEOUT_MS), signal ?? []].flat()),
    });
    return { status: response.status, headers: response.headers, bytes: await response.arrayBuffer() };
  } catch {
    signal?.throwIfAborted();
    return { status: 0 };
  }
}

/** Reads an answer as a stream of the AI SDK's chunks. The page displays it, and the backend saves it. */
import { CANCEL_LINE, readLines } from './reader.js';

const CUT_OFF = 'The answer was cut off.';

/** The last append of a stopped answer. It can follow an incomplete line, such as the first part of an image. */
export const STOP = `${CANCEL_LINE}${JSON.stringify({ type: 'finish', messageMetadata: { note: 'Stopped' } })}\n`;

async function* chunksOf(url, renewUrl, signal) {
  let isFinished = false;
  for await (const chunk of readLines(url, renewUrl, signal)) {
    // Ignore a Stop that was stored between the model's last chunk and the closing of the stream.
    if (!isFinished) yield chunk;
    isFinished ||= chunk.type === 'finish';
  }
  if (isFinished) return;
  // lumesh closes the stream if the backend stops writing (`idleCloseSeconds`).
  yield { type: 'message-metadata', messageMetadata: { note: CUT_OFF } };
  yield { type: 'error', errorText: CUT_OFF };
}

/** `renewUrl` must return the stream's URL with a new token. */
export function readChunks(url, renewUrl, signal) {
  const chunks = chunksOf(url, renewUrl, signal);
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (done) controller.close();
      else controller.enqueue(value);
    },
    cancel: () => void chunks.return(),
  });
}

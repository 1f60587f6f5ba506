/** Connects `useChat` to the backend and to the streams of the answers. */
import { readLines } from './reader.js';

async function call(path, options) {
  const response = await fetch(path, { signal: AbortSignal.timeout(30_000), ...options });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

async function* chunksOf({ id, url }, signal) {
  const renewUrl = async () => (await call(`/api/answer?id=${id}`)).url;
  let isFinished = false;
  for await (const chunk of readLines(url, renewUrl, signal)) {
    isFinished ||= chunk.type === 'finish';
    yield chunk;
  }
  // lumesh closes the stream if the backend stops writing (`idleCloseSeconds`).
  if (!isFinished) yield { type: 'error', errorText: 'The answer was cut off.' };
}

function streamOf(chunks) {
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (done) controller.close();
      else controller.enqueue(value);
    },
    cancel: () => void chunks.return(),
  });
}

export const transport = {
  async sendMessages({ messages, abortSignal }) {
    // The backend has the earlier messages, which can contain large images.
    const answer = await call('/api/chat', { method: 'POST', body: JSON.stringify(messages.at(-1)) });
    return streamOf(chunksOf(answer, abortSignal));
  },
  reconnectToStream: async () => streamOf(chunksOf(await call('/api/answer'))),
};

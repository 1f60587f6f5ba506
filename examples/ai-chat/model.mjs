/** A mock model that counts slowly, and adds an image if the question has that word. Replace it with a model of your provider, such as `openai('gpt-5')`. */
import { simulateReadableStream } from 'ai';
import { MockLanguageModelV3 } from 'ai/test';

const LAST = 200;
const IMAGE_BYTES = 1_700_000;
const drawing =
  '<svg xmlns="http://www.w3.org/2000/svg" width="96" height="96"><circle cx="48" cy="48" r="40" fill="teal"/></svg>';
/** The padding makes the image as large as a generated photo. */
const image = { type: 'file', mediaType: 'image/svg+xml', data: btoa(drawing.padEnd(IMAGE_BYTES)) };

function count(id, from, to) {
  const words = Array.from({ length: to - from + 1 }, (_, i) => `${from + i === 1 ? 'Counting:' : ''} ${from + i}`);
  return [
    { type: 'text-start', id },
    ...words.map((delta) => ({ type: 'text-delta', id, delta })),
    { type: 'text-end', id },
  ];
}

export const model = new MockLanguageModelV3({
  async doStream({ prompt }) {
    const hasImage = /image/i.test(JSON.stringify(prompt.at(-1).content));
    const chunks = [
      ...(hasImage ? [...count('a', 1, 50), image, ...count('b', 51, LAST)] : count('a', 1, LAST)),
      {
        type: 'finish',
        finishReason: { unified: 'stop' },
        usage: { inputTokens: { total: 0 }, outputTokens: { total: LAST } },
      },
    ];
    return { stream: simulateReadableStream({ chunks, chunkDelayInMs: 40 }) };
  },
});

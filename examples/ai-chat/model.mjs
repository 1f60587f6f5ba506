/** A mock model that counts slowly. Replace it with a model of your provider, such as `openai('gpt-5')`. */
import { simulateReadableStream } from 'ai';
import { MockLanguageModelV3 } from 'ai/test';

const words = ['Counting:', ...Array.from({ length: 200 }, (_, i) => ` ${i + 1}`)];
const chunks = [
  { type: 'text-start', id: 'text' },
  ...words.map((delta) => ({ type: 'text-delta', id: 'text', delta })),
  { type: 'text-end', id: 'text' },
  {
    type: 'finish',
    finishReason: { unified: 'stop' },
    usage: { inputTokens: { total: 0 }, outputTokens: { total: words.length } },
  },
];

export const model = new MockLanguageModelV3({
  doStream: async () => ({ stream: simulateReadableStream({ chunks, chunkDelayInMs: 40 }) }),
});

import t from 'tap';
import { withGeneratorHints } from '../../src/api/openapi/generator-hints.js';

t.test(
  'Generator hints: the default of an enumeration moves to its description, so that Go clients compile',
  async (t) => {
    const sort = { type: 'string', enum: ['share', 'group'], description: 'The order.' };
    const reverse = { type: 'boolean', default: false };
    const schema = { type: 'object', properties: { sort: { ...sort, default: 'share' }, reverse } };
    t.strictSame(withGeneratorHints({ schema }).schema.properties, {
      sort: { ...sort, description: 'The order. The default is `share`.' },
      reverse,
    });
  },
);

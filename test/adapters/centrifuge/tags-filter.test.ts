/** Tags filter expressions. Expectations follow Centrifugo 6.9.1. */
import t from 'tap';
import { compileTagsFilter, MAX_FILTER_NODES, type TagsFilter } from '../../../src/adapters/centrifuge/tags-filter.js';
import { encodeMetadata } from '../../../src/core/message/codec.js';

const leaf = (cmp: string, val?: string) => ({ key: 'k', cmp, val });
const TAGS = [null, '', 'abc', '10', '-0.5', '9007199254740993', '1e3'];

t.test('Tags filter: each operator selects the expected publications', async (t) => {
  const cases: [object, (string | null)[]][] = [
    [leaf('eq', 'abc'), ['abc']],
    [leaf('neq', 'abc'), TAGS.filter((tag) => tag !== 'abc')],
    [{ ...leaf('in'), vals: ['', '10'] }, [null, '', '10']],
    [{ ...leaf('nin'), vals: ['', '10'] }, ['abc', '-0.5', '9007199254740993', '1e3']],
    [leaf('ex'), TAGS.slice(1)],
    [leaf('nex'), [null]],
    [{ key: 'constructor', cmp: 'ex' }, []],
    [leaf('sw', '1'), ['10', '1e3']],
    [leaf('ew', 'c'), ['abc']],
    [leaf('ct', '.'), ['-0.5']],
    [leaf('gt', '9007199254740992'), ['9007199254740993']],
    [leaf('gte', '10.0'), ['10', '9007199254740993']],
    [leaf('lt', '-0.25'), ['-0.5']],
    [leaf('lte', 'abc'), []],
    [{ op: 'or', nodes: [leaf('eq', 'abc'), { op: 'not', nodes: [leaf('ex')] }] }, [null, 'abc']],
    [{ op: 'and', nodes: [leaf('sw', '1'), leaf('ew', '0')] }, ['10']],
  ];
  for (const [expression, expected] of cases) {
    const filter = compileTagsFilter(expression) as TagsFilter;
    const passes = (k: string | null) =>
      filter({
        channel: 'a',
        data: new Uint8Array(),
        binary: false,
        headers: encodeMetadata({ tags: k === null ? {} : { k } }),
      });
    t.strictSame(TAGS.filter(passes), expected, JSON.stringify(expression));
  }
});

t.test('Tags filter: an invalid expression is described', async (t) => {
  for (const [expression, reason] of [
    [{}, /cmp must be/],
    [leaf('eq'), /requires val/],
    [leaf('in', 'a'), /requires vals/],
    [leaf('ex', 'a'), /neither/],
    [{ cmp: 'eq', val: 'a' }, /requires key/],
    [{ ...leaf('eq'), val: 1 }, /val must be a string/],
    [{ op: 'xor' }, /op must be/],
    [{ op: 'and' }, /at least one/],
    [{ op: 'not', nodes: [leaf('ex'), leaf('ex')] }, /exactly one/],
    [{ op: 'or', nodes: [null] }, /must be an object/],
    [{ op: 'or', nodes: Array(MAX_FILTER_NODES).fill(leaf('ex')) }, /more than 128/],
  ] as const)
    t.match(compileTagsFilter(expression), reason);
});

/** The positions and causes of JSON syntax errors. */
import { equal } from 'node:assert/strict';
import t from 'tap';
import { findJsonSyntaxError } from '../../src/runtime/json-syntax.js';
import { isJson } from '../../src/wire/json-input.js';
import fc from '../support/property.js';

t.test('findJsonSyntaxError: gives the position and the cause without quoting the input', async (t) => {
  for (const [text, message] of [
    ['{"a":[1,\n -Infinity]}', 'at line 2, column 2: JSON has no NaN or Infinity; use null or a string'],
    [
      "{'a':1}",
      'at line 1, column 2: unexpected text; use double quotes for names and strings, and lowercase for true, false and null',
    ],
    ['{"a":1,}', 'at line 1, column 8: expected a name in double quotes'],
    ['{"a":', 'at line 1, column 6: expected a value, but the text ends'],
    ['{"a":[] "b":1}', 'at line 1, column 9: expected a comma or }'],
    ['{"a" 1}', 'at line 1, column 6: expected a colon'],
    [
      '{"a":True}',
      'at line 1, column 6: unexpected text; use double quotes for names and strings, and lowercase for true, false and null',
    ],
    ['{"a":[1}', 'at line 1, column 8: expected a comma or ]'],
    ['{"a":"C:\\docs"}', 'at line 1, column 6: this string has an invalid escape sequence; write a backslash as \\\\'],
    ['{"a":"b', 'at line 1, column 6: this string has no closing quote on its line; write a line break as \\n'],
    ['{}\r\n{}', 'at line 2, column 1: expected the end of the text'],
    ['{"a":1 /* b */}', 'at line 1, column 8: JSON does not allow comments'],
    ['['.repeat(100_000), 'at line 1, column 1001: JSON is nested more than 1000 levels deep'],
  ])
    t.equal(findJsonSyntaxError(text)?.message, message);
});

t.test('findJsonSyntaxError: accepts the same input as JSON.parse', async (t) => {
  const inserted = fc.constantFrom('', ...'{}[]",:\\ \n0-.e');
  const edits = fc.property(fc.json(), fc.nat(), fc.nat(1), inserted, (json, place, removed, char) => {
    const at = place % (json.length + 1);
    for (const text of [json, json.slice(0, at) + char + json.slice(at + removed)])
      equal(findJsonSyntaxError(text) === null, isJson(text));
  });
  await t.resolves(fc.assert(edits, { numRuns: 500 }));
});

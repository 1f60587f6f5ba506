/** SSE event encoding, event IDs and request parsing. */
import t from 'tap';
import { eventText, formatEventId, parseEventId } from '../../../src/listeners/sse/encoding.js';
import { readEventRequest } from '../../../src/listeners/sse/request.js';

t.test('SSE events: every kind of line break starts a new data line', async (t) => {
  t.equal(eventText({ data: 'a\nb\r\nc\rd' }).toString(), 'data: a\ndata: b\ndata: c\ndata: d\n\n');
  t.equal(eventText({ data: '' }).toString(), 'data: \n\n');
  t.equal(
    eventText({ event: 'reset', id: '1', retry: 5, data: 'x' }).toString(),
    'event: reset\nid: 1\nretry: 5\ndata: x\n\n',
  );
});

t.test('SSE event ID: has one position per channel, including channels without history', async (t) => {
  const places = [{ epoch: 'a-1', offset: 5 }, null, { epoch: '', offset: 0 }];
  t.equal(formatEventId(places), 'a-1:5,-,0');
  t.strictSame(parseEventId('a-1:5,-,0', 3), places);
  for (const text of ['', 'a-1:5', 'a-1:5,-,0,-', 'a-1:5,,0', 'a-1:5,-,x', '\0,\0,\0'])
    t.equal(parseEventId(text, 3), null, text);
});

t.test('SSE request: parses channels and positions, and describes invalid input', async (t) => {
  t.strictSame(readEventRequest('channel=a&channel=%C3%BC&channel=a', '', 9), {
    channels: ['a', 'ü'],
    positions: false,
    event: undefined,
    heartbeatSeconds: 0,
    places: null,
    hasEventId: false,
    fallbacks: null,
  });
  t.match(readEventRequest('channel=a&lastEventId=b-1:3&positions=true', '', 9), {
    positions: true,
    places: [{ offset: 3 }],
  });
  t.match(
    readEventRequest('channel=a&lastEventId=b-1:3', 'b-1:4', 9),
    { places: [{ offset: 4 }] },
    'the header takes precedence over the URL',
  );
  t.match(readEventRequest('channel=a&badge=4711', '', 9), { channels: ['a'] }, 'scripts may use this parameter');
  t.match(readEventRequest('channel=a', 'b-1:4,b-1:5', 9), { places: 'malformed' });
  for (const [query, problem] of [
    ['', /is required, for example \/sse\?channel=news/],
    ['channel=a+b', /white space/],
    ['channel=', /must not be empty/],
    ['channel=%FF', /not URL-encoded UTF-8/],
    ['channel=100%', /not URL-encoded UTF-8/],
    ['channel=a&channel=b&channel=c', /at most 2 channels \(maxSubscriptions\), not 3/],
    ['channel=a&positions=1', /positions must be true or false/],
  ] as const)
    t.match(readEventRequest(query, '', 2), problem);
});

t.test(
  'SSE request: refuses an event name that adds lines or imitates an event of lumesh or the browser',
  async (t) => {
    t.hasStrict(readEventRequest('channel=close&event=app-{channel}', '', 2), { event: 'app-{channel}' });
    for (const [query, problem] of [
      ['event=', /1 to 128 characters/],
      [`event=${'x'.repeat(129)}`, /1 to 128 characters/],
      ['event=a%0Adata:x', /without white space/],
      ['event=a%0Did:x', /without white space/],
      ['event=%20ready', /without white space/],
      ['event=a%00', /control characters/],
      ['event={chanel}', /except for the placeholder \{channel\}/],
      ['event={channel}{channel}', /only once/],
      ['event=a&event=b', /only once/],
      ['channel=close&event={channel}', /close is reserved; add a prefix, as in event=app-\{channel\}/],
      ['channel=set&event=re{channel}', /reset is reserved/],
    ] as const)
      t.match(readEventRequest(`channel=a&${query}`, '', 2), problem, query);
    for (const name of ['ready', 'position', 'reset', 'refused', 'close', 'open', 'error'])
      t.match(readEventRequest(`channel=a&event=${name}`, '', 2), `${name} is reserved`);
  },
);

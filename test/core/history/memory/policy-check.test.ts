import t from 'tap';
import { PolicyMismatchDetector } from '../../../../src/core/history/memory/policy-check.js';
import type { Peer } from '../../../../src/core/peers/peer.js';
import { stub, testContext } from '../fixtures.js';

t.test(
  'PolicyMismatchDetector: compares policies when a hash arrives or a session is lost, and logs each change once',
  async (t) => {
    const member = (nodeId: string, announced = 'view') => ({ nodeId, announced, session: {} as object | null });
    const [a, b] = [member('a'), member('b', '')];
    const logged: string[] = [];
    const detector: PolicyMismatchDetector = new PolicyMismatchDetector(
      testContext({
        log: {
          debug: () => {},
          info: (text) => void logged.push(text),
          warn: () => {},
          error: (_, { members } = {}) => void logged.push(`other rules: ${members}`),
        },
      }),
      stub({ inView: [a, b] as unknown as Peer[] }),
      stub({ hash: 'mine' }),
      () => void logged.push(`changed: ${detector.differs}`),
    );
    const peer = (one: object): Peer => one as Peer;
    detector.onHistoryRules(peer(a), 'mine');
    t.strictSame(logged, []);
    detector.onHistoryRules(peer(b), 'others');
    t.strictSame(logged, [], 'a peer that has not announced a view is ignored');
    b.announced = 'view';
    detector.compare();
    detector.compare();
    t.strictSame(logged.splice(0), ['other rules: b', 'changed: true']);
    detector.onHistoryRules(peer(b), 'mine');
    t.strictSame(logged.splice(0), ['all members have the same history settings', 'changed: false']);
    detector.sessionLost(peer(a));
    t.strictSame(
      logged.splice(0),
      ['other rules: a', 'changed: true'],
      'a peer that announced a view without a hash has no policies',
    );
    a.session = null;
    detector.sessionLost(peer(a));
    t.equal(logged.at(-1), 'changed: false');
  },
);

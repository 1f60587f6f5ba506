import t from 'tap';
import { LoginThrottle } from '../../../src/api/auth/login-throttle.js';

t.test('LoginThrottle: starts again after a success, and after ten minutes without a failure', async (t) => {
  let now = 0;
  const throttle = new LoginThrottle(() => now);
  const fail = (): number | null => {
    now += 300_000;
    throttle.failed('ann');
    return throttle.delayMs('ann');
  };
  const delays = [0, 0, 0, 0, 0, 1000, 2000];
  t.strictSame(delays.map(fail), delays);
  throttle.succeeded('ann');
  t.strictSame(delays.map(fail), delays);
  now += 600_000;
  t.strictSame(delays.map(fail), delays);
});

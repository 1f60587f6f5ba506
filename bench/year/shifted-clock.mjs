/**
 * Loaded into each node before lumesh. It shifts the wall clock and the monotonic clock, and takes commands on the Unix
 * socket `YEAR_SOCKET`. Timers and OpenSSL keep the real time.
 */
import { rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { isMainThread } from 'node:worker_threads';

const realWallTime = Date.now;
const realUptime = performance.now.bind(performance);
const initialMs = Number(process.env.YEAR_SHIFT_MS);
/** All nodes change their shift at the same real time. Otherwise, one could adopt another's jump and then add its own. */
let jump = { at: 0, fromMs: initialMs, toMs: initialMs };
const shiftMs = () => (realWallTime() < jump.at ? jump.fromMs : jump.toMs);

performance.now = () => realUptime() + shiftMs() - initialMs;
Date.now = () => realWallTime() + shiftMs();
globalThis.Date = new Proxy(Date, {
  construct: (target, args, newTarget) => Reflect.construct(target, args.length > 0 ? args : [Date.now()], newTarget),
});

const commands = {
  '/jump'({ at, toMs }) {
    jump = { at, fromMs: shiftMs(), toMs };
    return {};
  },
  '/memory'() {
    globalThis.gc();
    return process.memoryUsage();
  },
};

if (isMainThread) {
  rmSync(process.env.YEAR_SOCKET, { force: true });
  createServer(async (request, response) => response.end(JSON.stringify(commands[request.url](await json(request)))))
    .listen(process.env.YEAR_SOCKET)
    .unref();
}

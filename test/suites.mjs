/** Assigns each test file to a suite. `.ci/run` runs all of them. */

/** These tests run lumesh with other software: earlier releases, deployment tools, proxies, browsers and other languages. */
const EXTERNAL = [
  /^test\/(console|deploy|examples|guides|upgrade)\//,
  /^test\/adapters\/(centrifuge\/(failover|gocent|libraries)|pusher\/(echo|java)|redis\/(clients|django-channels))\./,
  /^test\/adapters\/durable-streams\/(conformance|clients)\./,
  /^test\/clients\/(python|python-hosts|runtimes|node-hosts|workerd)\./,
  /^test\/api\/(nginx|openapi\/generated-client)\./,
  /^test\/(bench|gateway\/sse\/readers|library\/packed|net\/documented-proxies|processes\/streamed-response)\./,
];

/** These tests take long, because they start many processes, wait for timeouts, or try many seeds or inputs. */
const SLOW = [
  // `npm test` keeps one test that kills a node of a real cluster.
  /^test\/processes\/(?!recovery\.)/,
  /^test\/cli\/(api-commands|command-line|config-commands|demo|init|secrets|signals|simulate|storage-commands|workers)\./,
  /^test\/adapters\/(centrifuge\/(closing|maps-failover)|durable-streams\/quotas|pusher\/(failover|sdks)|redis\/socketio)\./,
  /^test\/api\/(fuzz|grpc\/server|openapi\/(lint|openapi|version-2))\./,
  /^test\/(conformance\/adapters\/replay|gateway\/websocket\/listener|runtime\/file-descriptors|testing\/runner)\./,
  /^test\/storage\/(commands|compaction|conversion|damage|erasure)\./,
  /^test\/conformance\/adapters\/budgets\./,
  /^test\/devices\//,
  /^test\/(clients\/node|core\/presence\/occupancy|scripting\/limits)\./,
  /^test\/node\/(discovery|durable-waiting|fuzz|gap|inboxes|long-replay|unusual-strings)\./,
  /^test\/sim\/(consumers|durable-restarts|frame-fuzzing|history|history-rules|late-reads|patterns|seeds)\./,
];

/** These tests install the last commit, and download packages to do so. */
export const INSTALL = ['test/install/install.check.ts', 'test/install/clients.check.ts'];

/** Returns `install`, `external`, `slow` or `main`. */
export function suiteOf(file) {
  if (INSTALL.includes(file)) return 'install';
  if (EXTERNAL.some((pattern) => pattern.test(file))) return 'external';
  return SLOW.some((pattern) => pattern.test(file)) ? 'slow' : 'main';
}

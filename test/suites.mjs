/** Assigns each test file to a suite. `.ci/run` runs all three. */

/** These tests run lumesh with other software: earlier releases, deployment tools, proxies, browsers and other languages. */
const EXTERNAL = [
  /^test\/(console|deploy|examples|guides|upgrade)\//,
  /^test\/adapters\/(centrifuge\/(failover|gocent|libraries)|pusher\/(echo|java)|redis\/(clients|django-channels))\./,
  /^test\/adapters\/durable-streams\/(conformance|clients)\./,
  /^test\/clients\/(python|runtimes)\./,
  /^test\/api\/(nginx|openapi\/generated-client)\./,
  /^test\/(bench|gateway\/sse\/readers|library\/packed|net\/documented-proxies|processes\/streamed-response)\./,
];

/** These tests take long, because they start many processes, wait for failure detection or run many seeds. */
const SLOW = [
  // `npm test` keeps one test that kills a node of a real cluster.
  /^test\/processes\/(?!recovery\.)/,
  /^test\/cli\/(command-line|demo|init|secrets|signals|storage-commands|workers)\./,
  /^test\/adapters\/(pusher\/failover|redis\/socketio)\./,
  /^test\/conformance\/adapters\/budgets\./,
  /^test\/(clients\/node|node\/inboxes)\./,
  /^test\/sim\/(durable-restarts|history|history-rules|late-reads)\./,
];

/** Returns `external`, `slow` or `main`. */
export function suiteOf(file) {
  if (EXTERNAL.some((pattern) => pattern.test(file))) return 'external';
  return SLOW.some((pattern) => pattern.test(file)) ? 'slow' : 'main';
}

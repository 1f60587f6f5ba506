/**
 * build.mjs bundles this file into tap in place of async-hook-domain. That package tracks every promise and timer to find the test
 * that has caused an uncaught exception, which makes asynchronous code much slower. Here, the exception fails the innermost running
 * test. If several tests run in parallel, it fails the one that was declared last.
 */
import { executionAsyncResource } from 'node:async_hooks';

const domains = new Set();

function failRunningTest(error, origin) {
  const domain = [...domains].findLast(({ test }) => test?.parent && test.started && !test.results);
  if (domain) return domain.onerror(error, origin);
  // The root test would report the error too, but a server that the file has opened would then keep the process alive.
  console.error(error);
  process.exit(1);
}

process.on('uncaughtException', failRunningTest);

export class Domain {
  /** tap creates the domain of a test within an asynchronous resource that refers to that test. */
  test = executionAsyncResource().test;

  constructor(onerror) {
    this.onerror = onerror;
    domains.add(this);
  }

  destroy() {
    domains.delete(this);
  }
}

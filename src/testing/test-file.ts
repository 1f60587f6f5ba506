/** Loads a Lua test file into its own sandboxed VM, and connects test-api.lua to the running test. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';
import type { Loaded } from '../config/load.js';
import { packagePath } from '../runtime/package-path.js';
import { Scheduler } from '../scripting/callbacks/scheduler.js';
import { Environments } from '../scripting/loading/environment.js';
import { ScriptFiles } from '../scripting/loading/script-files.js';
import { requireFunctions } from '../scripting/loading/script-version.js';
import { cache } from '../scripting/lua-api/cache.js';
import { json } from '../scripting/lua-api/data/json.js';
import { pure } from '../scripting/lua-api/data/utilities.js';
import { luaModule } from '../scripting/lua-api/index.js';
import { io, print } from '../scripting/lua-api/log.js';
import type { HostFunction, ModuleHost } from '../scripting/lua-api/module.js';
import { os } from '../scripting/lua-api/os.js';
import { ScriptError } from '../scripting/vm/stack.js';
import { pushJson } from '../scripting/vm/values.js';
import { Vm } from '../scripting/vm/vm.js';
import type { FakeReply } from './fake-http.js';
import { parseOptions, SUBSCRIBE } from './options.js';
import type { TestCase } from './test-case.js';

const TEST_OPTIONS = z.strictObject({
  nodes: z.number().int().min(1).max(16).default(1),
  clock: z.enum(['real', 'manual']).default('real'),
  set: z.record(z.string(), z.unknown()).default({}),
  skip: z.union([z.boolean(), z.string()]).default(false),
});

export interface DeclaredTest extends z.output<typeof TEST_OPTIONS> {
  readonly name: string;
  /** The file and line of the declaration. */
  readonly at: string;
  /** The registry reference of the test's function. */
  readonly ref: number;
}

/** The arguments of `call` in test-api.lua. */
interface Call {
  readonly id: number;
  readonly channel: string;
  readonly method: string;
  readonly key: string;
  readonly value?: unknown;
  readonly options?: unknown;
  readonly node?: number;
  readonly seconds: number;
  readonly length?: number;
  readonly binary?: boolean;
}

const OPERATIONS: Readonly<Record<string, (test: TestCase, call: Call, data: Buffer) => unknown>> = {
  token: (test, { options }) => test.token(options),
  connect: (test, { options }) => test.connect(options),
  publish: (test, { channel, options }, data) => test.publish(channel, data, options),
  call: (test, { method, options }, params) => test.call(method, params, options),
  call_script: (test, { options }, params) => test.callScript(params, options),
  wait: (test, { seconds }) => test.wait(seconds),
  advance: (test, { seconds }) => test.advance(seconds),
  reload: (test, { node }) => test.reload(node),
  stop: (test, { node }) => test.stopNode(node!, 'graceful'),
  kill: (test, { node }) => test.stopNode(node!, 'crash'),
  sse: (test, { options }) => test.connectSse(options),
  centrifuge: (test, { options }) => test.connectCentrifuge(options),
  subscribe: (test, { id, channel, options }) =>
    test.command(id, (client) => client.subscribe(channel, parseOptions(SUBSCRIBE, options))),
  unsubscribe: (test, { id, channel }) =>
    test.command(id, (client) => {
      client.unsubscribe(channel);
      return client.flush();
    }),
  client_publish: (test, { id, channel, value }) => test.command(id, (client) => client.publish(channel, value)),
  write: (test, { id, channel, key, value }) => test.command(id, (client) => client.write(channel, key, value)),
  rpc: (test, { id, method, value }) => test.command(id, (client) => client.rpc(method, value)),
  send: (test, { id, binary }, data) => test.send(id, data, binary === true),
  receive: (test, { id, length }) => test.receive(id, length),
  unread: (test, { id }) => test.unread(id),
  close: (test, { id }) => test.awaitClose(id, true),
  await_close: (test, { id }) => test.awaitClose(id, false),
};

export class TestFile {
  readonly tests: DeclaredTest[] = [];
  private readonly scheduler: Scheduler<TestCase>;
  /** The registry reference of `handle_http` in test-api.lua. */
  private httpHandlerRef = 0;

  private constructor(private readonly vm: Vm) {
    this.scheduler = new Scheduler(vm, 1, () => undefined);
  }

  /** Runs the file's top level, which declares the tests. Returns the error if that fails. `onPrint` receives `print` output. */
  static async load(path: string, loaded: Loaded, onPrint: (text: string) => void): Promise<TestFile | string> {
    const log = { debug: onPrint, info: onPrint, warn: onPrint, error: onPrint };
    const meter = { count: () => undefined, observe: () => undefined };
    const file = new TestFile(await Vm.create(loaded.config.lua, { log, meter }));
    const { vm } = file;
    const env = file.pushGlobals(loaded.folder);
    const source = new ScriptFiles(path).entry();
    const error = typeof source === 'string' ? source : vm.compile(vm.L, source.text, `@${path}`);
    if (error !== null) return error;
    vm.stack.pushValue(vm.L, env);
    vm.stack.lua.lua_setupvalue(vm.L, -2, 1);
    return (await file.run(vm.stack.ref(vm.L), null)) ?? file;
  }

  /** Calls a Lua function. Resolves to its error with a traceback, or to null. */
  run(ref: number, test: TestCase | null): Promise<string | null> {
    return new Promise((resolve) => {
      const thread = this.scheduler.take(test, 'test', (_, { error }) => resolve(error));
      if (thread === null) return resolve('not enough memory (lua.memoryLimitMb)');
      this.vm.stack.pushRef(thread.L, ref);
      this.scheduler.start(thread, 0);
    });
  }

  /** Pushes the file's global table and returns its index. `require` resolves modules from `folder`. */
  private pushGlobals(folder: string): number {
    const { vm, scheduler } = this;
    const { L, stack } = vm;
    const host: ModuleHost = {
      stack,
      log: vm.log,
      meter: vm.meter,
      where: (L) => vm.where(L),
      wait: (L, start) => scheduler.wait(L, start),
      now: () => scheduler.running?.owner?.now() ?? Date.now(),
      connection: () => null,
    };
    const dialect = vm.dialect === 'connmix' ? [luaModule('connmix')] : [];
    const libraries = [luaModule('bit'), os, io, print, json, pure, cache(() => scheduler.running)];
    const modules = [luaModule('lua51'), ...dialect, ...libraries].map((make) => make(host));
    const environments = new Environments(vm, modules);
    scheduler.generation = 1;
    scheduler.activate = (generation) => environments.activate(generation);
    environments.push(scheduler.generation);
    const env = stack.getTop(L);

    const files = new ScriptFiles(join(folder, 'test.lua'));
    const { find, load, done } = requireFunctions(vm, () => files);
    environments.compileIn(env, 'require');
    for (const fn of [find, load, done]) vm.pushFunction(L, fn);
    vm.call(L, 3, 0);

    // The API has no line information, so a failure points to the line of the test that called it.
    vm.compileInternal(readFileSync(packagePath('src/testing/test-api.lua')), 'test-api');
    stack.pushValue(L, env);
    stack.lua.lua_setupvalue(L, -2, 1);
    vm.pushFunctions(L, { declare: this.declare, perform: this.perform, fake_http: this.fakeHttp });
    vm.call(L, 1, 1);
    this.httpHandlerRef = stack.ref(L);
    return env;
  }

  /** declare(name, options as JSON, fn) */
  private readonly declare: HostFunction = (L) => {
    const { stack } = this.vm;
    if (this.scheduler.running?.owner !== null) throw new ScriptError('a test cannot be declared inside another test');
    const [name, given] = [stack.checkText(L, 1), JSON.parse(stack.checkText(L, 2))];
    try {
      this.tests.push({ ...parseOptions(TEST_OPTIONS, given), name, at: this.vm.where(L), ref: stack.ref(L) });
    } catch (error) {
      throw new ScriptError((error as Error).message);
    }
    return 0;
  };

  /** fake_http() sends the HTTP requests of the test's scripts to `handle_http` from now on. */
  private readonly fakeHttp: HostFunction = () => {
    const test = this.scheduler.running?.owner as TestCase;
    test.handleHttp = (request) => this.handleHttp(test, request);
    return 0;
  };

  /** Runs `handle_http` while the test itself is suspended. Rejects with its error. */
  private handleHttp(test: TestCase, request: object): Promise<FakeReply> {
    const { scheduler, vm } = this;
    const { stack } = vm;
    const replyAt = (L: number, results: number): FakeReply =>
      results === 1
        ? { error: stack.describe(L, 1) }
        : { fields: JSON.parse(stack.checkText(L, 1)), body: stack.copyBytes(L, 2) };
    return new Promise((resolve, reject) =>
      scheduler.later(() => {
        const thread = scheduler.take(test, 'fake_http', ({ L }, { results, error }) =>
          error === null ? resolve(replyAt(L, results)) : reject(new Error(error)),
        );
        const push = (L: number): void => {
          stack.pushRef(L, this.httpHandlerRef);
          pushJson(stack, L, request);
        };
        if (thread === null || !vm.attempt(() => push(thread.L)))
          return reject(new Error('not enough memory (lua.memoryLimitMb)'));
        thread.mayWait = false;
        scheduler.start(thread, 1);
      }),
    );
  }

  /** perform(operation, arguments as JSON, data) suspends the test and returns the result, or nil and an error. */
  private readonly perform: HostFunction = (L) => {
    const { stack } = this.vm;
    if (this.scheduler.running?.mayWait === false)
      throw new ScriptError('it cannot wait, so it can use t:equal but no other method of t or of a client');
    const test = this.scheduler.running?.owner as TestCase;
    const operation = OPERATIONS[stack.checkText(L, 1)];
    const [call, data] = [JSON.parse(stack.checkText(L, 2)), stack.copyBytes(L, 3)];
    return this.scheduler.wait(L, (resume) => {
      (async () => operation(test, call, data))().then(
        (result) =>
          resume((L) => {
            pushJson(stack, L, withoutNulls(result ?? {}));
            return 1;
          }),
        (error: Error) => resume((L) => stack.pushFailure(L, error.message)),
      );
    });
  };
}

/** Removes null fields, which the lua54 dialect would turn into the truthy `mix.null`. */
function withoutNulls(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
  const entries = Object.entries(value).filter(([, field]) => field !== null && field !== undefined);
  return Object.fromEntries(entries.map(([key, field]) => [key, withoutNulls(field)]));
}

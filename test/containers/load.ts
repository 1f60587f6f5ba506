/** Runs load-program.ts in a pod, because a cluster's Services are usually unreachable from outside. */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import type { Test } from 'tap';
import type { Commands } from './load-program.js';
import type { Project } from './project.js';

interface LoadOptions {
  /** An image with Node.js. */
  readonly image: string;
  readonly password: string;
  readonly tokenSecret: string;
}

const SECURITY_CONTEXT = {
  runAsNonRoot: true,
  allowPrivilegeEscalation: false,
  capabilities: { drop: ['ALL'] },
  seccompProfile: { type: 'RuntimeDefault' },
};

/** Resolves when the clients have subscribed. */
export async function startLoad(t: Test, project: Project, options: LoadOptions): Promise<Commands> {
  const { image, password, tokenSecret } = options;
  const entryPoints = [fileURLToPath(new URL('load-program.ts', import.meta.url))];
  await build({ entryPoints, bundle: true, platform: 'node', format: 'esm', outfile: project.path('load.mjs') });
  const container = { name: 'load', image, command: ['sleep', 'infinity'], securityContext: SECURITY_CONTEXT };
  const spec = { containers: [container], terminationGracePeriodSeconds: 1 };
  await project.sh(`
    kubectl run load --image ${image} --overrides '${JSON.stringify({ spec })}'
    kubectl wait --for=condition=Ready --timeout=5m pod/load
    kubectl cp load.mjs load:/dev/shm/load.mjs`);
  const child = spawn('kubectl', ['exec', '-i', 'load', '--', 'node', '/dev/shm/load.mjs', password, tokenSecret], {
    env: project.env,
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  t.teardown(() => void child.kill());
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const command = (name: keyof Commands) => async (argument?: string) => {
    child.stdin.write(`${JSON.stringify([name, argument])}\n`);
    const { done, value } = await lines.next();
    if (done) throw new Error('the load program has exited');
    return JSON.parse(value);
  };
  const load = {
    logInEverywhere: command('logInEverywhere'),
    signWith: command('signWith'),
    overload: command('overload'),
    stop: command('stop'),
  };
  await load.signWith(tokenSecret);
  return load;
}

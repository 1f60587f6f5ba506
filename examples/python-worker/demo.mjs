/** One worker crashes during a job, and another one finishes that job. A job that always fails becomes a dead letter. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { Lumesh } from 'lumesh-client';

const WORKER = fileURLToPath(new URL('worker.py', import.meta.url));

export async function demo({ backend, lumesh }, print) {
  const post = async (url, body) => {
    const headers = { 'content-type': 'application/json' };
    return (await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })).json();
  };
  const startWorker = (name, ...flags) => {
    const child = spawn('python3', [WORKER, '--api', lumesh, ...flags], { stdio: ['ignore', 'pipe', 'inherit'] });
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    return {
      stop: () => child.kill() && once(child, 'exit'),
      async printLines(count) {
        for (let i = 0; i < count; i++) {
          const { done, value } = await lines.next();
          if (done) throw new Error(`${name} has exited; if it lacks lumesh_client, run: pip install ./clients/python`);
          print(`${name}: ${value}`);
        }
      },
    };
  };

  await post(`${backend}/jobs`, { image: 'cat.png' });
  await startWorker('worker 1', '--crash', '--lease', '0.5').printLines(1);
  const worker = startWorker('worker 2');
  try {
    await worker.printLines(1);
    await post(`${backend}/jobs`, { image: 'bird.png' });
    await post(`${backend}/jobs`, { image: 'notes.txt' });
    await worker.printLines(4);
    const pull = { channel: 'jobs:dead', consumer: 'demo', waitSeconds: 60 };
    const { messages } = await new Lumesh({ url: lumesh }).call('consumers.pull', pull);
    print(`jobs:dead has ${messages[0].data}`);
  } finally {
    await worker.stop();
  }
}

/** Runs the pytest files in python/, which cover the behavior that only the Python client has. */
import { spawn } from 'node:child_process';
import { resolve } from 'node:path';
import t, { type Test } from 'tap';
import { Running } from '../../cli/running.js';
import { PYTHON_ENV } from '../../clients/driver.js';
import { missing } from '../../support/missing.js';
import { MAIN, NODE } from '../../support/program.js';

const skip = missing('python3', '-c', 'import celery, django, gunicorn, pytest, trio, vcr');
const WITH_NIQUESTS = resolve('node_modules/.cache/niquests/bin/python');
const forkIsMissing = missing(WITH_NIQUESTS, '-c', 'from urllib3 import ResponsePromise');

async function runPytest(t: Test, python: string, ...files: string[]): Promise<void> {
  const args = '-m pytest -q --tb=short -p no:cacheprovider -p lumesh_client.pytest_plugin'.split(' ');
  const env = { ...PYTHON_ENV, LUMESH_COMMAND: `'${NODE}' '${MAIN}'`, PYTEST_DISABLE_PLUGIN_AUTOLOAD: '1' };
  const pytest = new Running(spawn(python, [...args, ...files], { cwd: 'test/external/clients/python', env }), false);
  t.equal(await pytest.ended, 0, 'pytest succeeds', { output: pytest.output });
}

t.test('lumesh-client for Python: passes its pytest suite', { skip }, (t) => runPytest(t, 'python3'));

t.test("lumesh-client for Python: works with niquests' fork of urllib3", { skip: skip || forkIsMissing }, (t) =>
  runPytest(t, WITH_NIQUESTS, 'test_connections.py', 'test_stale_connections.py'),
);

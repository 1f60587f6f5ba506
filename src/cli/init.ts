/** `lumesh init`: writes a small application from templates/app. It never changes a file that exists. */
import { randomBytes } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { packagePath } from '../runtime/package-path.js';
import { DEFAULT_FILES } from './config-file.js';
import { CommandError, EXIT } from './exit.js';

type Files = (readonly [name: string, content: string])[];

const SECRETS = ['secrets/token', 'secrets/cluster', 'secrets/api'];
/** A directory with this .gitignore excludes itself, whatever the repository's own .gitignore says. */
const IGNORE_ALL = '*\n';

export function init(directory: string, print: (text: string) => void): void {
  if (directory === '')
    throw new CommandError(EXIT.usage, 'the directory name is empty; use . for the working directory');
  try {
    const configs = DEFAULT_FILES.map((name) => join(directory, name)).filter((path) => existsSync(path));
    // A script that is added to an existing application would replace its bundled one, so only ignored files are restored.
    const isNew = configs.length === 0;
    const usesSecrets = isNew || configs.some((path) => readFileSync(path, 'utf8').includes(SECRETS[0]));
    const application = isNew ? readDirectory('templates/app', '') : [];
    if (!isNew) print(`${configs[0]} exists, so only missing secrets and editor files are created`);
    // The directory keeps other users out. The files stay readable, because Compose mounts them for another user ID.
    mkdirSync(directory, { recursive: true });
    if (usesSecrets) mkdirSync(join(directory, 'secrets'), { recursive: true, mode: 0o700 });
    for (const [name, content] of [...application, ...(usesSecrets ? secretFiles() : []), ...editorFiles()]) {
      const path = join(directory, name);
      print(`${create(path, content) ? 'created' : 'kept   '} ${path}`);
    }
    if (isNew) addDependency(directory, print);
    if (isNew) print(nextSteps(directory));
  } catch (error) {
    if (!(error instanceof Error && 'syscall' in error)) throw error;
    throw new CommandError(EXIT.refused, `cannot create the application in ${directory}: ${error.message}`);
  }
}

/**
 * Makes `npx lumesh` in the directory run this copy of lumesh. Without the links, npx would look for the name in the public
 * registry until the user has run `npm install`.
 */
function addDependency(directory: string, print: (text: string) => void): void {
  const installed = realpathSync(packagePath('.'));
  const from = realpathSync(directory);
  const source = `file:${relative(from, installed)}`;
  const manifest = {
    private: true,
    scripts: { start: 'lumesh start', test: 'lumesh test' },
    dependencies: { lumesh: source },
  };
  const path = join(directory, 'package.json');
  const isCreated = create(path, `${JSON.stringify(manifest, null, 2)}\n`);
  print(`${isCreated ? 'created' : 'kept   '} ${path}`);
  const modules = resolve(from, 'node_modules');
  if (existsSync(join(modules, '.bin/lumesh'))) return;
  if (!isCreated || existsSync(modules))
    return print(`\nBefore you use npx lumesh in that directory, add the dependency there:\n  npm install "${source}"`);
  create(join(modules, '.gitignore'), IGNORE_ALL);
  mkdirSync(join(modules, '.bin'));
  symlinkSync(relative(modules, installed), join(modules, 'lumesh'), 'junction');
  symlinkSync('../lumesh/bin/lumesh.js', join(modules, '.bin/lumesh'));
}

function secretFiles(): Files {
  return [
    ['secrets/.gitignore', IGNORE_ALL],
    ...SECRETS.map((name) => [name, `${randomBytes(32).toString('hex')}\n`] as const),
  ];
}

/** These are copied, because the path of the installed package differs between machines. */
function editorFiles(): Files {
  return [
    ['.lumesh/.gitignore', IGNORE_ALL],
    ['.lumesh/lumesh.schema.json', readFileSync(packagePath('lumesh.schema.json'), 'utf8')],
    ...readDirectory('lua/meta', '.lumesh/meta'),
  ];
}

function readDirectory(source: string, target: string): Files {
  const root = packagePath(source);
  return readdirSync(root, { recursive: true, encoding: 'utf8' })
    .filter((name) => statSync(join(root, name)).isFile())
    .sort()
    .map((name) => [join(target, name), readFileSync(join(root, name), 'utf8')]);
}

/** Returns false if the path exists. */
function create(path: string, content: string): boolean {
  mkdirSync(dirname(path), { recursive: true });
  try {
    writeFileSync(path, content, { flag: 'wx' });
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false;
    throw error;
  }
}

function nextSteps(directory: string): string {
  return `
In ${directory === '.' ? 'this directory' : directory}, run the tests and start a node:
  npx lumesh test
  npx lumesh start

Then connect from another terminal, and type the last two lines at the prompt:
  npx lumesh connect "ws://127.0.0.1:6790/?token=$(npx lumesh token --sub ann)"
  {"op":"join","room":"lobby"}
  {"op":"say","room":"lobby","text":"Hello"}`;
}

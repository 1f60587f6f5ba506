/** The command line: its commands, their options, and how their failures are shown (docs/operations.md). */
import { Command, CommanderError, InvalidArgumentError, Option } from 'commander';
import { ConfigError } from '../config/errors.js';
import { configurationDoc } from '../config/generate-docs.js';
import { redactUrls } from '../config/redact.js';
import { readVariable } from '../config/variables.js';
import { InvariantError } from '../errors.js';
import { version } from '../runtime/version.js';
import { checkConfig, hashPassword, printConfig } from './config-command.js';
import { configFile, fileArgument } from './config-file.js';
import { demo } from './demo.js';
import { CommandError, EXIT } from './exit.js';
import { readSecret } from './read-password.js';

const print = (text: string) => void process.stdout.write(`${text}\n`);

const tell = (text: string) => void process.stderr.write(`${text}\n`);

const A_DAY = 86_400;

/** Options of `sim` that say which runs there are. */
const OF_A_RUN = ['seeds', 'from', 'seed', 'nodes', 'profile', 'patterns', 'history', 'presence', 'without'];

// What a command needs is imported when it runs: a node starts without what its clients need, and these without the node.
const ask = () => import('./api-commands.js');
const lists = () => import('./list-commands.js');

/** Runs one command line and returns its exit code. */
export async function run(args: readonly string[]): Promise<number> {
  process.stdout.on('error', endWithReader);
  process.stderr.on('error', () => undefined);
  try {
    await program().parseAsync(args, { from: 'user' });
    return EXIT.done;
  } catch (error) {
    return explain(error);
  }
}

/** `lumesh config print | head`: who reads us has seen enough. On a full disk the output is not what was asked for. */
function endWithReader(error: NodeJS.ErrnoException): void {
  if (error.code === 'EPIPE') process.exit(EXIT.done);
  process.stderr.write(`lumesh: standard output cannot be written: ${error.message}\n`);
  process.exit(EXIT.refused);
}

/** Says on standard error what went wrong, and gives the exit code. */
function explain(error: unknown): number {
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.done : EXIT.usage;
  const [code, text] = wordsOf(error);
  process.stderr.write(`lumesh: ${redactUrls(text)}\n`);
  return code;
}

function wordsOf(error: unknown): readonly [number, string] {
  if (error instanceof CommandError) return [error.code, error.message];
  if (error instanceof ConfigError)
    return [EXIT.usage, `the configuration cannot be used, nothing was started:\n${error.message}`];
  if (error instanceof InvariantError) return [EXIT.bug, error.message];
  return [EXIT.bug, error instanceof Error ? (error.stack ?? error.message) : String(error)];
}

function program(): Command {
  const root = new Command('lumesh')
    .description('A clustered pub/sub gateway for long-lived connections.')
    .version(version)
    .exitOverride()
    // An unknown option is echoed with its value, which may be a password.
    .configureOutput({ outputError: (text, write) => write(redactUrls(text).replace(/(option '--[\w-]+)=.*'/, "$1'")) })
    .showHelpAfterError('(lumesh --help lists the commands)');
  nodes(root);
  clients(root);
  monitoring(root);
  configuration(root);
  root
    .command('sim')
    .description('try the mesh in the simulator: thousands of seeded runs with faults, every guarantee checked')
    .option('--seeds <n>', 'how many seeds', atLeastOne, 1000)
    .option('--from <s>', 'the first of these seeds', count, 1)
    .addOption(
      new Option('--seed <s>', 'replay one seed and print its transcript')
        .argParser(count)
        .conflicts(['seeds', 'from']),
    )
    .option('--nodes <n>', 'nodes in each run, instead of what the seed draws', atLeastOne)
    .option('--profile <name>', 'one kind of trouble (mixed, races, rolling, …), instead of what the seed draws')
    .option('--patterns', 'clients subscribe to patterns as well, in every seed and not only where it says so')
    .option('--no-patterns', 'they never do')
    .option('--history', 'some channels have a history as well, in every seed and not only in the profiles for that')
    .option('--no-history', 'none ever has')
    .option('--presence', 'the mesh knows who is on some channels, in every seed and not only in the profiles for that')
    .option('--no-presence', 'it never does')
    .addOption(
      new Option('--rules', 'show for each rule of the protocol that some seed fails without it').conflicts(OF_A_RUN),
    )
    .option('--without <rule>', 'leave one rule of the protocol out: some seed must then fail')
    .action(async (options) => (await import('./simulate.js')).simulate(options, print));
  root
    .command('migrate')
    .description('convert a CONNMIX or Centrifugo 6 configuration and list what cannot be converted')
    .argument('[file]', "connmix.yaml, or Centrifugo's config.json or config.yaml")
    .option('--config <file>', 'the same as the file argument')
    .action(async (given, options) => {
      const file = fileArgument(given, options.config);
      if (file === undefined) throw new CommandError(EXIT.usage, 'migrate needs a file: lumesh migrate connmix.yaml');
      await (await import('./migrate.js')).migrate(file, print, tell);
    });
  root
    .command('version')
    .description('print the version')
    .action(() => print(version));
  return root;
}

function nodes(root: Command): void {
  withConfigFile(root.command('start'))
    .description('run one node')
    .option('--set <path=value>', 'set one setting, such as cluster.port=6788 (repeatable)', collect, [])
    .option('--workers <n>', 'run so many nodes that share the client and API ports', atLeastOne, 1)
    .action(async (file, options) =>
      (await import('./start.js')).start({ ...options, config: configFile(file, options.config) }),
    );
  withConfigFile(root.command('demo'))
    .description('run three nodes on this machine and print what to try')
    .option('--nodes <n>', 'how many nodes', count, 3)
    .action((file, options) => demo(options.nodes, print, configFile(file, options.config)));
}

function withConfigFile(command: Command): Command {
  return command
    .argument('[file]', 'YAML configuration file (default: LUMESH_CONFIG, or ./lumesh.yaml if it exists)')
    .option('--config <file>', 'the same as the file argument');
}

/** Returns a function that adds a command which calls a node's API. */
function apiCommands(root: Command): (name: string, does: string) => Command {
  const api = readVariable(process.env, 'LUMESH_API') || 'http://127.0.0.1:6789';
  return (name, does) =>
    trust(root.command(name).description(does))
      .addOption(new Option('--api <url>', 'the node to ask').default(api, redactUrls(api)))
      .option('--user <name:password>', 'login (or LUMESH_USER)')
      .option('--timeout <seconds>', 'how long the node may take to answer', seconds, 10)
      .option('--json', 'for machines');
}

function clients(root: Command): void {
  const client = apiCommands(root);
  client('publish', 'publish to everybody on a channel')
    .argument('<channel>')
    .argument('<data>', 'the message; - reads it from standard input')
    .action(async (name, data, options) => (await ask()).publish(options, name, data, print));
  client('trace', 'publish one message and print which way it goes, with times')
    .argument('<channel>')
    .action(async (name, options) => (await ask()).trace(options, name, print));
  client('send', 'send to one client by its id')
    .argument('<client-id>')
    .argument('<data>', 'the message; - reads it from standard input')
    .action(async (id, data, options) => (await ask()).send(options, id, data, print));
  client('subscribe', 'print what arrives on channels')
    .argument('<channel...>')
    .option('--patterns', 'the channels are patterns: * stands for any run of characters, as in "room.*"')
    .option('--raw', 'print messages as they are, control characters included')
    .option('--since <position>', 'on a channel with history: what came after it first; "-20": the last 20')
    .action(async (names, options) => (await import('./subscribe.js')).subscribe(options, names, print, tell));
  client('history', 'print what is kept of a channel, each message behind its position')
    .argument('<channel>')
    .option('--limit <n>', 'how many at most', atLeastOne, 100)
    .option('--since <position>', 'what came after it, instead of the newest; "0" is the beginning')
    .option('--reverse', 'newest first')
    .option('--raw', 'print messages as they are, control characters included')
    .action(async (name, options) => (await ask()).history(options, name, print));
  client('members', 'show the nodes of the mesh').action(async (options) => (await ask()).members(options, print));
  client('events', 'show what happened lately: members that died, scripts that were refused, bounds that were hit')
    .option('--limit <n>', 'how many', atLeastOne, 50)
    .action(async (options) => (await lists()).events(options, print));
  client('channel', 'explain where a publish to a channel would go')
    .argument('<name>')
    .action(async (name, options) => (await ask()).channel(options, name, print));
  client('presence', 'show who is on a channel with presence')
    .argument('<name>')
    .option('--limit <n>', 'how many at most', atLeastOne, 1000)
    .action(async (name, options) => (await ask()).presence(options, name, print));
}

function monitoring(root: Command): void {
  const client = apiCommands(root);
  const list = (name: string, does: string) =>
    client(name, does)
      .option('--limit <n>', 'how many at once', atLeastOne, 100)
      .option('--after <last>', 'go on behind that one')
      .option('--all', 'all of them, page by page');
  list('channels', 'list the channels that have subscribers anywhere in the mesh')
    .argument('[names]', 'what their names begin with, or a pattern such as "*1001*"')
    .action(async (pattern, options) => (await lists()).channels(options, pattern, print));
  list('connections', 'list the clients that are connected anywhere in the mesh, or close them')
    .option('--id <client-id>', 'only the one with that id')
    .option('--node <name>', 'only on that node')
    .option('--user-id <id>', 'only the connections of that user')
    .addOption(new Option('--of <id>', 'former name of --user-id').hideHelp().conflicts('userId'))
    .option('--channel <name>', 'only those that get what is published there')
    .option('--address <pattern>', 'only from there, such as "10.0.*"')
    .addOption(new Option('--close', 'close them').conflicts(['limit', 'after']))
    .option('--reason <text>', 'what they are told when they are closed')
    .action(async (options) =>
      (await lists()).connections({ ...options, userId: options.userId ?? options.of }, print),
    );
  client('top', 'watch the mesh: rates of each node, the busiest channels, the slowest links')
    .option('--interval <seconds>', 'time between updates', seconds, 2)
    .addOption(
      new Option('--every <seconds>', 'former name of --interval').argParser(seconds).hideHelp().conflicts('interval'),
    )
    .option('--once', 'one look, as text')
    .action(async (options) =>
      (await import('./top.js')).top({ ...options, interval: options.every ?? options.interval }, print),
    );
  trust(root.command('connect').description('be a WebSocket client: send what is typed, print what arrives'))
    .argument('<url>', 'such as ws://127.0.0.1:6790')
    .option('--raw', 'print messages as they are, control characters included')
    .option('--wait <seconds>', 'for the connection, and for answers when the input has ended', seconds, 10)
    .action(async (url, options) => (await import('./connect.js')).connect(url, options, print, tell));
}

function trust(command: Command): Command {
  return command
    .option('--cacert <file>', 'PEM file of the authority that signed the node’s certificate')
    .addOption(new Option('--insecure', 'accept any certificate').conflicts('cacert'));
}

function configuration(root: Command): void {
  const config = root.command('config').description('look at the configuration');
  withConfigFile(config.command('print'))
    .description('every setting with value, source, unit, bounds and doc')
    .option('--set <path=value>', 'set one setting (repeatable)', collect, [])
    .option('--json', 'print JSON')
    .action((given, options) => {
      const file = configFile(given, options.config);
      printConfig({ file, env: process.env, flags: options.set }, options.json ?? false, print);
    });
  withConfigFile(config.command('check'))
    .description('check the configuration and load its scripts, without starting a node')
    .option('--set <path=value>', 'set one setting (repeatable)', collect, [])
    .action(async (given, options) => {
      const file = configFile(given, options.config);
      if (file === undefined)
        throw new CommandError(EXIT.usage, 'no configuration file to check: name one, or create ./lumesh.yaml');
      await checkConfig({ file, env: process.env, flags: options.set }, print, tell);
    });
  config
    .command('docs', { hidden: true })
    .description('write docs/configuration.md to standard output')
    .action(() => void process.stdout.write(configurationDoc()));
  config
    .command('hash')
    .description('print the hash of a password for access.users')
    .argument('[password]', 'shows in the list of processes; without it, or with -, it is read from standard input')
    .action(async (given) => print(hashPassword(given === undefined || given === '-' ? await readSecret() : given)));
}

function collect(value: string, before: readonly string[]): string[] {
  return [...before, value];
}

function count(value: string): number {
  if (!/^[0-9]{1,9}$/.test(value)) throw new InvalidArgumentError('expected a whole number');
  return Number(value);
}

function atLeastOne(value: string): number {
  const number = count(value);
  if (number === 0) throw new InvalidArgumentError('expected 1 or more');
  return number;
}

/** A timer of more than 24 days would fire at once. */
function seconds(value: string): number {
  const number = atLeastOne(value);
  if (number > A_DAY) throw new InvalidArgumentError('expected at most a day, 86400');
  return number;
}

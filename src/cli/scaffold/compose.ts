/** `lumesh compose`: writes a secured Docker Compose deployment for an application from the `orders` template. */
import { existsSync, readFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { CommandError, EXIT } from '../exit.js';
import { createCertificates } from './certificates.js';
import { mountSecrets } from './compose-secrets.js';
import { deploymentWarnings } from './compose-warnings.js';
import { configuredFiles, randomSecrets } from './configured-files.js';
import { createFiles, createSecrets, isOpenToOthers, type Print, readDirectory, reportingFileErrors } from './files.js';

/** The paths that the deployment needs. */
const APPLICATION_PATHS = ['lumesh.yaml', 'lua', 'backend.mjs', 'public'];
/** The secrets that compose.yaml uses, whatever the configuration says. */
const OWN_SECRETS = ['token', 'backend', 'cluster'];
const DOMAIN = /^([a-z0-9][a-z0-9-]{0,62}\.)*[a-z][a-z0-9-]{0,62}$/;

export function compose(application: string, requestedDomain: string | undefined, print: Print): void {
  const missing = APPLICATION_PATHS.map((name) => join(application, name)).find((path) => !existsSync(path));
  if (missing !== undefined)
    throw new CommandError(
      EXIT.usage,
      `${missing} does not exist; this command needs an application from lumesh init DIR --template orders`,
    );
  const directory = join(application, 'deploy');
  reportingFileErrors(`cannot create the deployment in ${directory}`, () => {
    const domain = chooseDomain(join(directory, '.env'), requestedDomain?.toLowerCase());
    const secrets = join(directory, 'secrets');
    if (isOpenToOthers(secrets))
      throw new CommandError(EXIT.refused, `other users can access ${secrets}; restrict it with chmod 700`);
    const files = configuredFiles(join(application, 'lumesh.yaml'));
    const variables = `COMPOSE_PROJECT_NAME=${projectName(application)}\nDOMAIN=${domain}\n`;
    createFiles(directory, [...readDirectory('templates/compose'), ['.env', variables]], print);
    createSecrets(directory, [...OWN_SECRETS, ...randomSecrets(files)], print);
    createCertificates(secrets, print);
    const composeFile = join(directory, 'compose.yaml');
    const added = mountSecrets(
      composeFile,
      files.flatMap(({ secret }) => secret ?? []),
    );
    if (added.length > 0) print(`updated ${composeFile}: the nodes now mount ${added.join(', ')}`);
    print(`
Build the base image once, in a clone of the lumesh repository:
  docker build -t lumesh .

Then start the deployment in ${directory}, and open https://${domain}:
  docker compose up --build --wait

To deploy a change later, run this there:
  sh update.sh

Back up ${secrets}, which Git ignores.`);
    for (const warning of deploymentWarnings(application, files)) print(`\nwarning: ${warning}`);
  });
}

function chooseDomain(file: string, requested: string | undefined): string {
  if (requested !== undefined && !DOMAIN.test(requested))
    throw new CommandError(
      EXIT.usage,
      '--domain must be a host name such as orders.example.com, without a scheme or port',
    );
  if (!existsSync(file)) return requested ?? 'localhost';
  const current = /^DOMAIN=["']?([\w.-]+)/m.exec(readFileSync(file, 'utf8'))?.[1];
  if (current !== undefined && current === (requested ?? current)) return current;
  throw new CommandError(
    EXIT.usage,
    `${file} exists and is not changed; set DOMAIN=${requested ?? 'localhost'} in that file`,
  );
}

/** Compose would otherwise name every such project `deploy`, and two applications would share their volumes. */
function projectName(application: string): string {
  return (
    basename(resolve(application))
      .toLowerCase()
      .match(/[a-z0-9]+/g)
      ?.join('-') ?? 'lumesh'
  );
}

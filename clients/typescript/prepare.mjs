/** Builds the package. npm also runs this script for `npm ci --omit=dev` in the server's folder, which installs no compiler. */
import { execSync } from 'node:child_process';
import { existsSync } from 'node:fs';

const hasCompiler = ['.', '../..'].some((folder) => existsSync(`${folder}/node_modules/.bin/tsc`));
const isInstalling = ['ci', 'install'].includes(process.env.npm_command);
if (hasCompiler || !isInstalling) execSync('tsc --noCheck && tsc -p commonjs', { stdio: 'inherit' });

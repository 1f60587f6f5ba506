/**
 * Builds the package after `npm ci`, before `npm pack`, and when npm installs it from a git URL. It skips the type check, which
 * nearly doubles the build time and is part of `npm test`.
 */
import { execSync } from 'node:child_process';
import { existsSync } from 'node:fs';

// npm also runs this script for every `npx lumesh` in a clone, and npm 10 runs it for `npm pack --ignore-scripts`.
const isWanted = process.env.npm_command !== 'exec' && process.env.npm_config_ignore_scripts !== 'true';
// The build tools are missing after `npm ci --omit=dev`.
if (isWanted && existsSync('node_modules/esbuild')) execSync('npm run --silent compile', { stdio: 'inherit' });

/**
 * Builds the package after `npm ci`, before `npm pack`, and when npm installs it from a git URL. Does nothing without
 * the development dependencies (`--omit=dev`), or with `--ignore-scripts`, which npm 10 does not apply to `npm pack`.
 */
import { execSync } from 'node:child_process';
import { existsSync } from 'node:fs';

if (existsSync('node_modules/esbuild') && process.env.npm_config_ignore_scripts !== 'true')
  execSync('npm run --silent build', { stdio: 'inherit' });

/** Reads code and configuration from the manual. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { nginxConfig } from '../proxies.js';

const read = (page: string): string => readFileSync(new URL(`../../../docs/${page}`, import.meta.url), 'utf8');

/** Returns the first code block of a page that has this info string and contains `part`. */
export function codeBlock(page: string, info: string, part = ''): string {
  const blocks = [...read(page).matchAll(/^```(.*?)\n(.*?)^```$/gms)];
  const found = blocks.find(([, label, code]) => label === info && code.includes(part));
  if (found === undefined) throw new Error(`docs/${page} has no "${info}" block that contains "${part}"`);
  return found[2];
}

/** Like `replaceAll`, but fails if the manual no longer contains the text. */
export function replaced(text: string, from: string | RegExp, to: string): string {
  const result = text.replaceAll(from, to);
  if (result === text) throw new Error(`expected ${from} in:\n${text}`);
  return result;
}

export const PROXIES = {
  nginx: ['nginx', '-v'],
  HAProxy: ['haproxy', '-v'],
  Caddy: ['caddy', 'version'],
  Traefik: ['traefik', 'version'],
} as const;

export type ProxyName = keyof typeof PROXIES;

/**
 * Writes a proxy's configuration from the manual to `folder`, and returns the command that starts it there. `rewrite` changes
 * the addresses.
 */
export function configureProxy(
  name: ProxyName,
  folder: string,
  { backends = false, rewrite = (text: string) => text },
): [string, ...string[]] {
  const info = name === 'Traefik' ? 'yaml traefik' : name.toLowerCase();
  const forClients = rewrite(codeBlock('proxies.md', info));
  const forBackends = backends ? rewrite(codeBlock('api-proxies.md', `${info} backends`)) : '';
  const write = (file: string, text: string): string => {
    writeFileSync(join(folder, file), text);
    return join(folder, file);
  };
  switch (name) {
    case 'nginx':
      return ['nginx', '-p', folder, '-c', write('nginx.conf', nginxConfig(folder, forClients + forBackends))];
    case 'HAProxy':
      return ['haproxy', '-db', '-f', write('haproxy.cfg', forClients + forBackends)];
    case 'Caddy': {
      const file = write('Caddyfile', (forBackends || '{\n admin off\n}\n') + forClients);
      return ['env', `XDG_DATA_HOME=${folder}`, `XDG_CONFIG_HOME=${folder}`, 'caddy', 'run', '--config', file];
    }
    case 'Traefik': {
      mkdirSync(join(folder, 'dynamic'));
      write('dynamic/clients.yaml', forClients);
      if (backends) write('dynamic/backends.yaml', forBackends);
      const text = read('proxies.md') + (backends ? read('api-proxies.md') : '');
      const lists = [...text.matchAll(/^Save this as `dynamic.*`(--.*?)`/gm)];
      const flags = lists.flatMap(([, list]) => rewrite(list).split(' '));
      const located = flags.map((flag) => flag.replace('=dynamic', `=${folder}/dynamic`));
      return ['traefik', '--global.checkNewVersion=false', ...located];
    }
  }
}

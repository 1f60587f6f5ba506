/** What a running node does when its configuration has changed. */
import { applyReloadable, differences, settingsNeedingRestart } from '../config/hot-reload.js';
import type { Config } from '../config/schema.js';
import { reloadAccess } from './access-reload.js';
import type { NodeParts } from './build.js';

/**
 * Takes over what the schema calls live; the log names what needs a restart. Some parts are told here. The others read the running
 * configuration when it matters: how long to drain, the passwords of Redis servers.
 */
export function applyConfig(parts: NodeParts, requested: Config): void {
  const { config, log, api, gateway, links, certificates } = parts;
  const before = structuredClone(config);
  const after = reloadAccess(parts, requested) ? requested : { ...requested, clients: config.clients };
  for (const { path, text } of applyReloadable(config, after))
    log.error('a changed setting is not taken over', { event: 'settings_refused', setting: path, reason: text });
  log.change(config.logging);
  api.reloadAccess(config.access);
  const good = [api.reloadTls(), gateway.reloadTls()].every((one) => one);
  // Asked only then: a certificate whose key comes later is still new when both fit.
  if (good)
    for (const cert of certificates.changed())
      log.info('certificate replaced', { event: 'certificate_replaced', cert });
  links.reloadCertificates();
  void links.changeSecret(config.cluster.secret, config.cluster.previousSecret);
  const changed = differences(before, config);
  const waits = settingsNeedingRestart(config, after);
  // Somebody has to restart the node for what waits, so it is a warning.
  log[waits.length > 0 ? 'warn' : 'info']('configuration taken over', {
    event: 'settings_changed',
    ...(changed.length > 0 ? { changed } : {}),
    ...(waits.length > 0 ? { restartNeededFor: waits } : {}),
  });
}

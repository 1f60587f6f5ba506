/** Applies a changed configuration to a running node. */
import { applyReloadable, differences, settingsNeedingRestart } from '../config/hot-reload.js';
import type { Config } from '../config/schema.js';
import { reloadAccess } from './access-reload.js';
import type { NodeParts } from './build.js';

/**
 * Applies the reloadable settings and logs those that need a restart. Some components are updated here. Others read the
 * running configuration on use, such as the drain time and Redis passwords.
 */
export function applyConfig(parts: NodeParts, requested: Config): void {
  const { config, log, api, gateway, links, certificates } = parts;
  const before = structuredClone(config);
  const after = reloadAccess(parts, requested) ? requested : { ...requested, clients: config.clients };
  for (const { path, text } of applyReloadable(config, after))
    log.error('cannot apply a changed setting', { event: 'settings_refused', setting: path, reason: text });
  log.change(config.logging);
  api.reloadAccess(config.access);
  const good = [api.reloadTls(), gateway.reloadTls()].every((one) => one);
  // Check only after a successful reload, so that a certificate whose key is replaced later is still reported as new.
  if (good)
    for (const cert of certificates.changed())
      log.info('certificate replaced', { event: 'certificate_replaced', cert });
  links.reloadCertificates();
  void links.changeSecret(config.cluster.secret, config.cluster.previousSecret);
  const changed = differences(before, config);
  const waits = settingsNeedingRestart(config, after);
  // Log a warning if an operator needs to restart the node.
  log[waits.length > 0 ? 'warn' : 'info']('configuration reloaded', {
    event: 'settings_changed',
    ...(changed.length > 0 ? { changed } : {}),
    ...(waits.length > 0 ? { restartNeededFor: waits } : {}),
  });
}

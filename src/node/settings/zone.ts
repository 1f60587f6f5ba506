/** Computes the default of `node.zone`: a name that all processes on one machine share and that no other machine has. */
import { createHash } from 'node:crypto';
import { hostname } from 'node:os';
import { readOptional } from '../../runtime/optional-file.js';
import { reachable } from './advertise.js';

/**
 * Linux generates this random ID at every boot. Unlike the host name, it is the same in all containers on a machine,
 * and it differs between machines that were cloned from one image. A new ID after a reboot moves no replicas, because
 * placement depends only on which nodes share a zone.
 */
const BOOT_ID_FILE = '/proc/sys/kernel/random/boot_id';

export function defaultZone(bootIdFile = BOOT_ID_FILE): string {
  // On other systems, the address distinguishes machines that have the same host name.
  const machine = readOptional(bootIdFile).trim() || `${hostname()} ${reachable('::')}`;
  return `host-${createHash('sha256').update(machine).digest('hex').slice(0, 8)}`;
}

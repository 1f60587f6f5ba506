/** Loads the TLS files of a configuration without starting a node. */
import type { Problem } from '../../config/errors.js';
import type { Loaded } from '../../config/load.js';
import { MeshError } from '../../errors.js';
import { readCertificate } from '../../net/tls.js';
import { loadCertificates } from '../../peer-transport/certificates.js';

const noop = (): void => undefined;
const SILENT = { debug: noop, info: noop, warn: noop, error: noop };

/** Returns one problem for each port whose certificate, key or CA file is missing or invalid. */
export function checkTlsFiles({ config, file, sources }: Loaded): Problem[] {
  const problems: Problem[] = [];
  const check = (path: string, load: () => unknown): void => {
    try {
      load();
    } catch (error) {
      if (!(error instanceof MeshError)) throw error;
      const source = sources.get(`${path}.cert`) ?? file ?? 'default';
      problems.push({ path, source, text: error.message });
    }
  };
  check('cluster.tls', () => loadCertificates(config.cluster.tls, SILENT));
  check('api.tls', () => readCertificate(config.api.tls));
  for (const [i, { tls }] of config.servers.entries()) check(`servers.${i}.tls`, () => readCertificate(tls));
  return problems;
}

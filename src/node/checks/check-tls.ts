/** Loads the TLS files of a configuration without starting a node. */
import type { Problem } from '../../config/errors.js';
import type { Loaded } from '../../config/load.js';
import { MeshError } from '../../errors.js';
import { readCertificate } from '../../net/tls.js';
import { loadCertificates } from '../../peer-transport/certificates.js';
import { CertificateMonitor } from '../monitoring/certificate-monitor.js';

const noop = (): void => undefined;
const SILENT = { debug: noop, info: noop, warn: noop, error: noop };

/** Returns one problem for each port whose files are missing or invalid, and warnings for expiring certificates. */
export async function checkTlsFiles({
  config,
  file,
  sources,
}: Loaded): Promise<{ problems: Problem[]; warnings: string[] }> {
  const problems: Problem[] = [];
  const report = (path: string, text: string): void => {
    problems.push({ path, source: sources.get(`${path}.cert`) ?? file ?? 'default', text });
  };
  const check = <T>(path: string, load: () => T): T | null => {
    try {
      return load();
    } catch (error) {
      if (!(error instanceof MeshError)) throw error;
      report(path, error.message);
      return null;
    }
  };
  const cluster = check('cluster.tls', () => loadCertificates(config.cluster.tls, SILENT));
  const refusal = await cluster?.verify();
  if (refusal) report('cluster.tls', refusal);
  check('api.tls', () => readCertificate(config.api.tls));
  for (const [i, { tls }] of config.servers.entries()) check(`servers.${i}.tls`, () => readCertificate(tls));
  return { problems, warnings: new CertificateMonitor(config, cluster).warnings() };
}

/** Loads and reloads the TLS certificate that the API ports share. */
import type { Socket } from 'node:net';
import { MeshError } from '../errors.js';
import { type PortCertificate, readCertificate, type TlsFiles, wrapTls } from '../net/tls.js';

/** Holds the API's certificate and wraps accepted connections in TLS, if it is configured. */
export class TlsContext {
  private certificate: PortCertificate | null = null;

  /** Throws a MeshError that names the setting and the file if the certificate is invalid. */
  constructor(private readonly files: TlsFiles) {
    try {
      this.reload();
    } catch (error) {
      throw new MeshError('invalid_argument', `api.tls: ${(error as Error).message}`);
    }
  }

  /** Reloads the certificate for new connections. If the files are invalid, throws and keeps the current one. */
  reload(): void {
    this.certificate = readCertificate(this.files);
  }

  /** Returns a TLS socket, or `raw` if TLS is off. `protocols` lists the ALPN protocols to offer. */
  secured(raw: Socket, protocols?: readonly string[]): Socket {
    return this.certificate === null ? raw : wrapTls(raw, this.certificate.context, protocols);
  }
}

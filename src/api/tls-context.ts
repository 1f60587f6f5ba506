/** The API's certificate, and TLS on the connections that come in. */
import type { Socket } from 'node:net';
import { MeshError } from '../errors.js';
import { type PortCertificate, readCertificate, type TlsFiles, wrapTls } from '../net/tls.js';

/** What accepted connections are secured with; nothing happens to them without TLS. */
export class TlsContext {
  private present: PortCertificate | null = null;

  /** A MeshError names the setting and the file that cannot be used. */
  constructor(private readonly files: TlsFiles) {
    try {
      this.reload();
    } catch (error) {
      throw new MeshError('invalid_argument', `api.tls: ${(error as Error).message}`);
    }
  }

  /** Reads the files again, for new connections. Throws a MeshError that names them, and keeps the old ones, when they are not usable. */
  reload(): void {
    this.present = readCertificate(this.files);
  }

  /** The connection as its client speaks. `protocols`: what may be agreed on (ALPN). */
  secured(raw: Socket, protocols?: readonly string[]): Socket {
    return this.present === null ? raw : wrapTls(raw, this.present.context, protocols);
  }
}

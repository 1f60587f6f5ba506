/**
 * TLS of the ports: their certificates, and connections that were accepted before, and perhaps begun by a proxy. For these it does what
 * tls.Server does for those that it accepts itself.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { createSecureContext, type SecureContext, type SecureContextOptions, TLSSocket } from 'node:tls';
import { MeshError } from '../errors.js';

/** TLS must be agreed within this. */
const HANDSHAKE_MS = 10_000;
const WHY = 'This port speaks TLS: ask it by https.\n';
/** Answer to a request that came without TLS. */
const NO_TLS = `HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-type: text/plain\r\ncontent-length: ${WHY.length}\r\n\r\n${WHY}`;

/** It emits 'secure' when TLS is agreed. `protocols`: what may be agreed on (ALPN). */
export function wrapTls(raw: Socket, secureContext: SecureContext, protocols?: readonly string[]): TLSSocket {
  // One that fails its handshake ends like any other that says nothing useful.
  raw.on('error', () => undefined);
  const options = { isServer: true, secureContext, ALPNProtocols: protocols, allowHalfOpen: true };
  const socket = new TLSSocket(raw, options as object);
  const late = setTimeout(() => socket.destroy(), HANDSHAKE_MS).unref();
  // Node.js keeps errors of TLS to itself here: nothing would be read any more, and the connection would stay.
  socket.on('_tlsError', (error: NodeJS.ErrnoException) => {
    if (error.code === 'ERR_SSL_HTTP_REQUEST') raw.write(NO_TLS);
    socket.destroy(error);
  });
  socket.once('close', () => clearTimeout(late));
  return socket.once('secure', () => {
    clearTimeout(late);
    // HTTP/2 says nothing on a socket that is still connecting.
    Object.assign(socket, { secureConnecting: false });
  });
}

/** PEM files; empty names for no TLS. */
export interface TlsFiles {
  readonly cert: string;
  readonly key: string;
}

export interface PortCertificate {
  /** Both files, to see whether either has changed. */
  readonly text: string;
  readonly context: SecureContext;
}

/** Throws where certificate and key don't fit. OpenSSL takes a pair of different kinds (RSA, ECDSA), and then fails every handshake. */
export function secureContextOf(options: SecureContextOptions & { cert: Buffer; key: Buffer }): SecureContext {
  const context = createSecureContext(options);
  if (new X509Certificate(options.cert).checkPrivateKey(createPrivateKey(options.key))) return context;
  throw new Error('the certificate is that of another key');
}

/** Null without TLS. A MeshError names the file that is missing, or says that the two don't fit. */
export function readCertificate(files: TlsFiles): PortCertificate | null {
  if (files.cert === '') return null;
  const [cert, key] = [read(files.cert), read(files.key)];
  try {
    return { text: `${cert}${key}`, context: secureContextOf({ cert, key }) };
  } catch (error) {
    const why = (error as Error).message;
    throw new MeshError('invalid_argument', `${files.cert} and ${files.key} are no certificate and its key: ${why}`);
  }
}

function read(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    throw new MeshError('invalid_argument', `TLS file can't be read: ${(error as Error).message}`);
  }
}

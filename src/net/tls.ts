/**
 * Loads listener certificates and starts TLS on sockets that were already accepted, possibly after a PROXY header. This
 * replaces the handshake and error handling that tls.Server provides for the sockets that it accepts.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { createSecureContext, type SecureContext, type SecureContextOptions, TLSSocket } from 'node:tls';
import { MeshError } from '../errors.js';
import { setIoTimeout } from '../runtime/timers.js';

/** Timeout for the TLS handshake. */
const HANDSHAKE_TIMEOUT_MS = 10_000;
/** The CLI looks for the words "speaks TLS" in this text (cli/remote/api-client.ts). */
const NO_TLS_BODY = 'This port speaks TLS. Use https.\n';
/** The response to a plaintext HTTP request. */
const NO_TLS_RESPONSE = `HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-type: text/plain\r\ncontent-length: ${NO_TLS_BODY.length}\r\n\r\n${NO_TLS_BODY}`;

const tcpSockets = new WeakMap<Socket, Socket>();

/** Returns the socket under a result of `wrapTls`, and any other socket unchanged. */
export const tcpSocketOf = (socket: Socket): Socket => tcpSockets.get(socket) ?? socket;

/**
 * Starts server-side TLS on a socket. The result emits 'secure' after the handshake. `protocols` lists the ALPN
 * protocols to offer.
 */
export function wrapTls(raw: Socket, secureContext: SecureContext, protocols?: readonly string[]): TLSSocket {
  // The TLS socket reports errors. This listener prevents an unhandled 'error' event on the raw socket.
  raw.on('error', () => undefined);
  const options = { isServer: true, secureContext, ALPNProtocols: protocols, allowHalfOpen: true };
  const socket = new TLSSocket(raw, options as object);
  tcpSockets.set(socket, raw);
  const cancelTimeout = setIoTimeout(HANDSHAKE_TIMEOUT_MS, () => socket.destroy());
  // Without a tls.Server, Node.js reports TLS errors only through this event, and would leave the connection open but
  // unread.
  socket.on('_tlsError', (error: NodeJS.ErrnoException) => {
    if (error.code === 'ERR_SSL_HTTP_REQUEST') raw.write(NO_TLS_RESPONSE);
    socket.destroy(error);
  });
  // The socket allows half-open connections, but a handshake cannot complete once the client has stopped sending.
  const abort = (): void => void socket.destroy();
  socket.once('end', abort).once('close', cancelTimeout);
  return socket.once('secure', () => {
    cancelTimeout();
    socket.off('end', abort);
    // node:http2 does not write to a socket while this flag is set.
    Object.assign(socket, { secureConnecting: false });
  });
}

/** Paths of PEM files. Empty paths disable TLS. */
export interface TlsFiles {
  readonly cert: string;
  readonly key: string;
}

export interface PortCertificate {
  /** The contents of both files, used to detect a change. */
  readonly text: string;
  readonly context: SecureContext;
}

/**
 * Creates a TLS context, and throws if the key does not match the certificate. OpenSSL accepts a pair of different
 * types (RSA and ECDSA) and then fails every handshake.
 */
export function secureContextOf(options: SecureContextOptions & { cert: Buffer; key: Buffer }): SecureContext {
  const context = createSecureContext(options);
  if (new X509Certificate(options.cert).checkPrivateKey(createPrivateKey(options.key))) return context;
  throw new Error('the certificate does not match the private key');
}

/**
 * Loads a certificate, or returns null if TLS is disabled. Throws a MeshError if a file is unreadable or the two do not
 * match.
 */
export function readCertificate(files: TlsFiles): PortCertificate | null {
  if (files.cert === '') return null;
  const [cert, key] = [read(files.cert), read(files.key)];
  try {
    return { text: `${cert}${key}`, context: secureContextOf({ cert, key }) };
  } catch (error) {
    const cause = (error as Error).message;
    throw new MeshError(
      'invalid_argument',
      `cannot load TLS certificate ${files.cert} with key ${files.key}: ${cause}`,
    );
  }
}

function read(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    throw new MeshError('invalid_argument', `cannot read TLS file: ${(error as Error).message}`);
  }
}

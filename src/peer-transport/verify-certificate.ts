/** Verifies a cluster certificate with a TLS handshake in memory, so that the checks are exactly those of a peer. */
import { once } from 'node:events';
import { duplexPair } from 'node:stream';
import { connect, createServer, type SecureContextOptions, type TLSSocket } from 'node:tls';
import { messageOf } from '../errors.js';

const UNKNOWN_ISSUER =
  'cluster.tls.ca does not contain its authority, or cluster.tls.cert lacks an intermediate certificate';
const CAUSES: Readonly<Record<string, string>> = {
  INVALID_PURPOSE: 'its key usage must allow both serverAuth and clientAuth',
  CERT_HAS_EXPIRED: 'it or its authority has expired',
  CERT_NOT_YET_VALID: 'it or its authority is not valid yet',
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNKNOWN_ISSUER,
  UNABLE_TO_GET_ISSUER_CERT: UNKNOWN_ISSUER,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNKNOWN_ISSUER,
  DEPTH_ZERO_SELF_SIGNED_CERT: UNKNOWN_ISSUER,
  SELF_SIGNED_CERT_IN_CHAIN: UNKNOWN_ISSUER,
};

/** Returns the reason why a node that trusts `pem.ca` would refuse the certificate, or null if it would accept it. */
export async function refusalByPeers(pem: SecureContextOptions): Promise<string | null> {
  const [dialing, listening] = duplexPair();
  // Both sides complete the handshake and then report their result, which an alert would not explain.
  const options = { ...pem, rejectUnauthorized: false };
  const server = createServer({ ...options, requestCert: true });
  server.on('tlsClientError', (error) => server.emit('error', error));
  const client = connect({ ...options, socket: dialing, checkServerIdentity: () => undefined });
  for (const side of [server, client]) side.on('error', () => undefined);
  try {
    const handshake = Promise.all([once(server, 'secureConnection'), once(client, 'secureConnect')]);
    server.emit('connection', listening);
    const [[accepted]] = await handshake;
    const refusing = [client, accepted as TLSSocket].find(({ authorized }) => !authorized);
    if (refusing === undefined) return null;
    const code = String(refusing.authorizationError);
    return CAUSES[code] ?? `its verification fails with ${code}`;
  } catch (error) {
    return `the TLS handshake fails: ${messageOf(error as Error)}`;
  } finally {
    // The TLS sockets are still on the stack when they report the handshake.
    setImmediate(() => {
      for (const stream of [client, listening]) stream.destroy();
    });
  }
}

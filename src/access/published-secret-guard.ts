/**
 * Limits a node with a published secret to its own machine. The startup checks refuse such a node if its settings show that it
 * has remote users, but a listener accepts other machines by default, and a proxy needs no setting either.
 */
import type { Config } from '../config/schema.js';
import { type PublishedSecret, publishedSecrets } from '../config/validation/published-secrets.js';
import { isInsecure } from './listener-state.js';
import { describeRemote } from './remote-client.js';

/**
 * Returns the published secrets that limit a node to its own machine. `clients.insecure` declares that only this machine
 * reaches the node, although the peers' addresses are not loopback.
 */
export const restrictingSecrets = (config: Config): PublishedSecret[] =>
  isInsecure(config) ? [] : publishedSecrets(config);

export const describeRefusal = ({ path, remedy }: PublishedSecret, refused: string): string =>
  `${path} is a published sample, so this node refuses ${refused}; ${remedy}`;

export class PublishedSecretGuard {
  private secret: PublishedSecret | undefined;

  constructor(config: Config) {
    this.reload(config);
  }

  reload(config: Config): void {
    this.secret = restrictingSecrets(config)[0];
  }

  get isActive(): boolean {
    return this.secret !== undefined;
  }

  /** Returns the reason to refuse a client, or null. */
  refusal(ip: string, headerNames: readonly string[]): string | null {
    if (this.secret === undefined) return null;
    const remote = describeRemote(ip, headerNames);
    return remote && describeRefusal(this.secret, remote);
  }
}

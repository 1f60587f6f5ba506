/** The state of access control that lasts for one callback. */
import type { Enforcement } from '../../access/enforcement-mode.js';

export class CallbackRights {
  /** The mode of the script version that started the callback. A reload does not change it. */
  enforcement: Enforcement = 'off';
  /** The number of publishes that `access.refusal` has counted toward the rate limit, but that have not been made yet. */
  countedPublishes = 0;
  /** The coroutines that are inside `access.as_server`. */
  private exempt: Set<number> | null = null;
  /** How many times an edited access.lua has allowed each operation. */
  private grants: Map<string, number> | null = null;

  /** Prepares the object for a new callback, because it is pooled with its thread. */
  reset(enforcement: Enforcement): void {
    this.enforcement = enforcement;
    this.countedPublishes = 0;
    this.exempt = null;
    this.grants = null;
  }

  isExempt(L: number): boolean {
    return this.exempt?.has(L) === true;
  }

  setExempt(L: number, isExempt: boolean): void {
    if (isExempt) this.exempt = (this.exempt ?? new Set<number>()).add(L);
    else this.exempt?.delete(L);
  }

  addGrant(clientId: string, action: string, channel: string): void {
    const key = keyOf(clientId, action, channel);
    this.grants ??= new Map();
    this.grants.set(key, (this.grants.get(key) ?? 0) + 1);
  }

  /** Uses up one grant of the operation, and returns false if there is none. */
  takeGrant(clientId: string, action: string, channel: string): boolean {
    if (this.grants === null) return false;
    const key = keyOf(clientId, action, channel);
    const count = this.grants.get(key) ?? 0;
    if (count > 1) this.grants.set(key, count - 1);
    else this.grants.delete(key);
    return count > 0;
  }
}

const keyOf = (clientId: string, action: string, channel: string): string => `${clientId} ${action} ${channel}`;

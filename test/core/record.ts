import type { MemberRecord } from '../../src/core/frames/index.js';

/** Returns the record of a live, full member with optional overrides. */
export const record = (nodeId: string, more: Partial<MemberRecord> = {}): MemberRecord => ({
  nodeId,
  boot: 1,
  gen: 0,
  incarnation: 0,
  state: 'alive',
  role: 'full',
  address: `${nodeId}:1`,
  api: '',
  version: '1',
  accuser: '',
  zone: '',
  configuredRole: '',
  ring: '',
  ...more,
});

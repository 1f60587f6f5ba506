import type { MemberRecord } from '../../src/core/frames/index.js';

/** A member that lives and owns its part, with what a test says of it. */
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
  ...more,
});

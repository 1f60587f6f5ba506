/** The flags of each mode of `lumesh sim`, and the number of seeds that it gets in one round of `npm run test:long`. */
export const MODES = [
  { flags: ['--patterns', '--history', '--presence', '--zones'], seeds: 100 },
  { flags: ['--durable', '--consumers', '--streams', '--presence'], seeds: 100 },
  { flags: ['--history', '--presence', '--gateways'], seeds: 50 },
  { flags: ['--maps'], seeds: 100 },
  { flags: ['--maps', '--history', '--profile', 'history-churn'], seeds: 100 },
  { flags: ['--durable'], seeds: 250 },
  { flags: ['--durable', '--maps'], seeds: 100 },
  { flags: ['--durable', '--profile', 'slow'], seeds: 50 },
  { flags: ['--durable', '--profile', 'churn'], seeds: 50 },
  { flags: ['--forwarding'], seeds: 100 },
  { flags: ['--erasure'], seeds: 50 },
  { flags: [], seeds: 250 },
];

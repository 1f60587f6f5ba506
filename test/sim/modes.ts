/** The flags of each mode of `lumesh sim`, and the number of seeds that `npm run test:long` runs in it. */
export const MODES = [
  { flags: ['--patterns', '--history', '--presence', '--zones'], seeds: 2000 },
  { flags: ['--durable', '--consumers', '--streams', '--presence'], seeds: 2000 },
  { flags: ['--history', '--presence', '--gateways'], seeds: 1000 },
  { flags: ['--maps'], seeds: 2000 },
  { flags: ['--durable'], seeds: 5000 },
  { flags: ['--durable', '--maps'], seeds: 2000 },
  { flags: ['--durable', '--profile', 'slow'], seeds: 1000 },
  { flags: ['--forwarding'], seeds: 2000 },
  { flags: ['--erasure'], seeds: 1000 },
  { flags: [], seeds: 5000 },
];

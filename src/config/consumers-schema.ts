/** The settings of named consumers (docs/consumers.md). */
import * as z from 'zod';
import { integer } from './fields.js';

export const MAX_ATTEMPTS = 1_000_000;

/** The maximums keep the consumers of one channel within one frame between nodes. */
export const consumers = z.strictObject({
  idleSeconds: integer(
    'A consumer is deleted when it has had no subscription, pull or acknowledgement for this long.',
    2_592_000,
    1,
    31_536_000,
    's',
  ),
  maxPending: integer(
    'Maximum number of messages that the workers of one consumer have pulled and not acknowledged, apart from delayed ones. At the limit, pulls receive no new messages.',
    1000,
    1,
    10_000,
    'messages',
  ),
  maxDelayed: integer(
    'Maximum number of messages of one consumer that were released with a delay and wait for their next attempt. At the limit, pulls receive no new messages.',
    10_000,
    1,
    100_000,
    'messages',
  ),
  maxAttempts: integer(
    'A message that was pulled this many times without an acknowledgement moves to the dead-letter channel. 0 means no limit. A pull can override this setting for its consumer.',
    0,
    0,
    MAX_ATTEMPTS,
  ),
  maxPerChannel: integer('Maximum number of backend consumers on one channel.', 32, 0, 64),
  maxClientsPerChannel: integer(
    'Maximum number of client consumers on one channel, for all users together. 0 disables consumers for clients.',
    1000,
    0,
    5000,
  ),
  maxPerUserAndChannel: integer('Maximum number of consumers that one user has on one channel.', 16, 1, 5000),
  maxPerUser: integer(
    'Maximum number of consumers that one user has on all the channels that one node leads.',
    1000,
    1,
    1_000_000,
  ),
});

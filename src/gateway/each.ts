/** Hands a message to subscribers one by one. */
import type { Message } from '../core/message.js';
import type { Delivered, Subscriber } from '../core/ports.js';

export function deliverEach(subscribers: Iterable<Subscriber>, message: Message, name: string): Delivered {
  let success = 0;
  let fail = 0;
  for (const subscriber of subscribers) {
    if (subscriber.wants?.(message) === false) continue;
    if (subscriber.onMessage(message, name)) success++;
    else fail++;
  }
  return { success, fail };
}

/** Records the writes that a map's leader has suppressed, so that it does not apply a delayed attempt of the same write. */
import { isSuppression } from '../../message/map.js';
import { isMapWrite } from '../../message/map-headers.js';
import { NO_DEDUP_KEY } from '../log/entry-log.js';
import type { AppendCallback } from '../log/leader-state.js';
import type { RememberedKeys } from '../ports.js';
import type { ReplicationGroup } from './group.js';
import { APPEND_REFUSED, type AppendRequest } from './leader.js';

/**
 * Wraps the callback of `group.append` to record a suppression. The verdict is not final before that callback runs, because a
 * durable leader first confirms its term.
 */
export function recordingSuppression(
  keys: RememberedKeys,
  group: ReplicationGroup,
  { channel, key, headers }: AppendRequest,
  respond: AppendCallback,
): AppendCallback {
  if (key === '' || !isMapWrite(headers)) return respond;
  return (result) => {
    const { outcome, epoch, offset } = result;
    if (!isSuppression(outcome)) return respond(result);
    // If another attempt was applied while this verdict waited, the publishing node retries and finds that entry.
    const appliedAt = group.leader?.find(channel)?.channelLog.log.find({ ...NO_DEDUP_KEY, key });
    if (appliedAt !== undefined) return respond(APPEND_REFUSED);
    keys.suppressed(channel, key, { verdict: outcome, position: { epoch, offset } });
    respond(result);
  };
}

/** Converts a Centrifugo namespace of the type `map` to a history rule, for `lumesh migrate`. */
import { MAX_MEMORY_SIZE } from '../../config/sections/history.js';
import { MIN_MAP_SIZE } from '../../config/validation/map-validation.js';
import { message } from './centrifugo-messages.js';
import { allowsAnonymous } from './centrifugo-permissions.js';
import type { Source } from './centrifugo-source.js';

const CLIENT_KEYS: Readonly<Record<string, string>> = { client_id: 'client', user_id: 'user' };

/** `path` is the namespace's path, with a trailing dot. */
export function convertMap(source: Source, path: string): { size: number; durable?: true; map: object } {
  source.take(`${path}subscription_type`);
  const at = `${path}map.`;
  const isPersistent = source.oneOf(`${at}mode`, ['ephemeral', 'recoverable', 'persistent']) === 'persistent';
  const isDurable = isPersistent && /^(redis|postgres)$/.test(String(source.peek('map_broker.type')));
  const keyTtlSeconds = isPersistent ? undefined : source.seconds(`${at}key_ttl`);
  const changes = Number(source.take(`${at}stream_size`) ?? MIN_MAP_SIZE);
  const size = Math.min(Math.max(changes, MIN_MAP_SIZE), MAX_MEMORY_SIZE);
  if (size !== changes)
    source.drop(`${at}stream_size`, message('changed', changes, size, size > changes ? 'minimum' : 'maximum'));

  const givenKey = source.take(`${at}client_key`);
  const clientKey = givenKey === undefined ? undefined : CLIENT_KEYS[String(givenKey)];
  const isKeyKnown = givenKey === undefined || clientKey !== undefined;
  if (!isKeyKnown)
    source.reject(`${at}client_key`, message('invalid', 'client_id or user_id, so clients cannot write'));
  const clients = isKeyKnown ? clientWrites(source, path) : [];
  if (clients.length > 0 && source.peek(`${path}publish_proxy_enabled`)) source.warn(message('proxyForMaps'));
  const leaves = source.take(`${at}remove_client_on_unsubscribe`);
  const removeOnLeave = leaves && keyTtlSeconds && clientKey !== 'user';
  if (leaves && !removeOnLeave) source.drop(`${at}remove_client_on_unsubscribe`, message('mapRemoval'));

  source.warn(message('mapLimits'));
  const map = {
    ...(keyTtlSeconds ? { keyTtlSeconds } : {}),
    ...(clients.length > 0 ? { clients, ...(clientKey ? { clientKey } : {}) } : {}),
    ...(removeOnLeave ? { removeOnLeave: true } : {}),
  };
  return { size, ...(isDurable ? { durable: true } : {}), map };
}

function clientWrites(source: Source, namespacePath: string): string[] {
  const at = `${namespacePath}map.`;
  const proxies = ['publish', 'remove']
    .map((action) => `${at}${action}_proxy_enabled`)
    .filter((path) => source.peek(path));
  for (const path of proxies) source.drop(path, message('mapProxy'));
  const guestsCanWrite =
    source.peek('client.allow_anonymous_connect_without_token') && allowsAnonymous(source, namespacePath, 'publish');
  const isAllowed = (action: string): boolean => {
    const [forClient, forSubscriber, forAnonymous] = ['client', 'subscriber', 'anonymous'].map(
      (who) => `${at}allow_${action}_for_${who}`,
    );
    const granted = [forClient, forSubscriber].filter((path) => source.take(path));
    const isWider = !source.take(forAnonymous) && guestsCanWrite;
    const obstacle = proxies.length > 0 ? message('mapHasProxy') : isWider ? message('widerForAnonymous') : null;
    if (proxies.length === 0 && source.peek('client.insecure')) return true;
    if (obstacle !== null) for (const path of granted) source.drop(path, obstacle);
    return obstacle === null && granted.length > 0;
  };
  const writes = [...(isAllowed('publish') ? ['set'] : []), ...(isAllowed('remove') ? ['remove'] : [])];
  if (writes.length > 0) source.warn(message('mapClients'));
  return writes;
}

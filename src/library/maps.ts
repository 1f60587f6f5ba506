/** Implements `LumeshNode.map` with the handlers and the validation of the API. */

import { notSubscribed } from '../api/backend-subscriptions.js';
import { mapError, mapHandlers } from '../api/handlers/maps.js';
import { parseParams } from '../api/methods/parse.js';
import { type Handler, METHODS } from '../api/methods/table.js';
import { validateChannelName } from '../core/channels/channel-name.js';
import { formatPosition } from '../core/history/log/position.js';
import type { Mesh } from '../core/mesh/mesh.js';
import type { MapState as MeshMapState } from '../core/message/map.js';
import type { Message } from '../core/message/message.js';
import type { Subscriber } from '../core/ports.js';
import { MeshError, notExecuted } from '../errors.js';
import type { Audited } from './audit.js';
import type { Backpressure } from './backpressure.js';
import type { MapListener, MapState, Maps, MapWriteResult } from './map-types.js';
import { encodePayload, invokeUserCallback, payloadFields, validateCallback } from './values.js';

const FIRST_RETRY_MS = 100;
const MAX_RETRY_MS = 5000;

export function createMaps(mesh: Mesh, backpressure: Backpressure, maxBytes: number, audited: Audited): Maps {
  const handlers = mapHandlers(mesh);
  const write = (method: 'map.set' | 'map.remove' | 'map.clear', fields: object): Promise<MapWriteResult> =>
    new Promise((resolve, reject) => {
      const handler = handlers[method] as Handler<unknown, MapWriteResult>;
      const params = parseParams(METHODS[method], { ...fields });
      if (params instanceof MeshError) reject(notExecuted(params));
      else backpressure.admit(params.channel, params, reject, () => handler(params, resolve, reject));
    });
  return {
    async set(channel, key, value, options) {
      const { bytes, binary } = encodePayload(value, maxBytes);
      const payload = binary ? { base64: Buffer.from(bytes).toString('base64') } : { data: value };
      return write('map.set', { ...options, channel, key, ...payload });
    },
    remove: (channel, key, options) => write('map.remove', { ...options, channel, key }),
    clear: (channel, options) => audited('map.clear', { channel }, write('map.clear', { ...options, channel })),
    get: (channel, options) =>
      new Promise((resolve, reject) => {
        const params = parseParams(
          { params: METHODS['map.get'].params.omit({ limit: true }) },
          { ...options, channel },
        );
        if (params instanceof MeshError) return reject(params);
        const query = { key: options?.key ?? undefined };
        backpressure.admit(channel, query, reject, () =>
          mesh.maps.read(channel, query, (outcome) =>
            outcome.ok ? resolve(stateOf(outcome.state)) : reject(mapError(outcome)),
          ),
        );
      }),
    subscribe: (channel, listener) =>
      new Promise((resolve, reject) => {
        const problem =
          validateChannelName(channel) ??
          validateCallback('onState', listener?.onState) ??
          validateCallback('onChange', listener.onChange) ??
          (listener.onEnd === undefined ? null : validateCallback('onEnd', listener.onEnd));
        if (problem !== null) return reject(new MeshError('invalid_argument', problem));
        const follower = new MapFollower(mesh, channel, listener);
        follower.subscribe((error) => (error === null ? resolve({ close: () => follower.close() }) : reject(error)));
      }),
  };
}

const stateOf = ({ position, entries }: MeshMapState): MapState => ({
  position: formatPosition(position),
  entries: new Map(entries.map((entry) => [entry.key, payloadFields(entry)])),
});

/** A subscription to a map that subscribes again after each gap. */
class MapFollower implements Subscriber {
  readonly id: string;
  /** Changes are passed on only while the application's copy is `current`. */
  private phase: 'outdated' | 'current' | 'closed' = 'outdated';
  private timer: NodeJS.Timeout | undefined;

  constructor(
    private readonly mesh: Mesh,
    private readonly channel: string,
    private readonly listener: MapListener,
  ) {
    this.id = mesh.subscriptions.newClientId();
  }

  subscribe(done: (error: MeshError | null) => void): void {
    const { mesh, channel, listener } = this;
    mesh.subscriptions.subscribe(
      this,
      channel,
      (outcome) => {
        if (!outcome.ok) return done(notSubscribed(channel, outcome));
        this.phase = 'current';
        invokeUserCallback(() => listener.onState(stateOf(outcome.map!)));
        for (const message of outcome.history!.replay) this.onMessage(message);
        done(null);
      },
      { map: {} },
    );
  }

  onMessage(message: Message): boolean {
    const { change, position } = message;
    // An ordinary message means that the channel is no longer a map.
    if (change === undefined) this.gap();
    if (change === undefined || this.phase !== 'current') return false;
    const value = change.isRemoval ? null : payloadFields(message);
    invokeUserCallback(() => this.listener.onChange({ key: change.key, value, position: formatPosition(position!) }));
    return true;
  }

  gap(): void {
    if (this.phase !== 'current') return;
    this.phase = 'outdated';
    this.resubscribeAfter(0);
  }

  private resubscribeAfter(ms: number): void {
    const done = (error: MeshError | null): void => {
      if (error === null || this.phase === 'closed' || this.mesh.phase === 'left') return;
      if (error.retryAfter !== undefined)
        return this.resubscribeAfter(Math.min(MAX_RETRY_MS, Math.max(FIRST_RETRY_MS, 2 * ms)));
      this.close();
      invokeUserCallback(() => this.listener.onEnd?.(error));
    };
    this.timer = setTimeout(() => this.subscribe(done), ms).unref();
  }

  close(): void {
    this.phase = 'closed';
    clearTimeout(this.timer);
    this.mesh.subscriptions.unsubscribe(this, this.channel);
  }
}

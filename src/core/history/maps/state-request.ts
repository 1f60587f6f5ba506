/** The request with which a node reads a map from its leader. */
import type { MapQuery, MapState } from '../../message/map.js';
import { jsonCodec, type RequestType } from '../../peers/request.js';
import type { EpochHistory } from '../log/position.js';
import { decodeEntries, encodeEntries } from './snapshot.js';

export interface StateRequest extends MapQuery {
  readonly channel: string;
  /** Makes the leader delete the map's earlier values first. */
  readonly compacts?: boolean;
}

export interface StateResponse {
  readonly state: MapState;
  readonly epochHistory: EpochHistory;
  /** The offsets of the entries that `state` omits because the sender has them, in ascending order. */
  readonly keptOffsets?: readonly number[];
}

type Head = Omit<MapState, 'entries'> & Omit<StateResponse, 'state'>;

/** The response is null if the sender must try again. */
export const STATE_REQUEST: RequestType<StateRequest, StateResponse | null> = {
  op: 'maps.read',
  request: jsonCodec((value) => {
    const request = value as StateRequest | null;
    return typeof request?.channel === 'string' ? request : undefined;
  }),
  response: {
    encode(response) {
      if (response === null) return encodeEntries([]);
      const { state, ...rest } = response;
      const { entries, ...head } = state;
      return encodeEntries(entries, { ...head, ...rest } satisfies Head);
    },
    decode(bytes) {
      const decoded = decodeEntries<Head | null>(bytes);
      if (!decoded?.fields) return decoded && null;
      const { epochHistory, keptOffsets, ...head } = decoded.fields;
      return { state: { ...head, entries: decoded.entries }, epochHistory, keptOffsets };
    },
  },
};

/** Encodes stream requests and results for the link between nodes. */

import type { Codec } from '../../peers/request.js';
import { pack, unpack } from '../../util/packed-json.js';
import type { StreamRequest, StreamResult } from './requests.js';

export const REQUEST_CODEC: Codec<StreamRequest> = {
  encode: ({ data, ...fields }) => pack(fields, [data]),
  decode(bytes) {
    const [fields, [data] = []] = unpack<Omit<StreamRequest, 'data'> | null>(bytes) ?? [];
    return typeof fields?.name === 'string' && fields.action && data ? { ...fields, data } : undefined;
  },
};

export const RESULT_CODEC: Codec<StreamResult | null> = {
  encode: (result) => (result?.outcome === 'page' ? pack({ ...result, chunks: [] }, result.chunks) : pack(result, [])),
  decode(bytes) {
    const [result, chunks = []] = unpack<StreamResult | null>(bytes) ?? [];
    return result?.outcome === 'page' ? { ...result, chunks } : result;
  },
};

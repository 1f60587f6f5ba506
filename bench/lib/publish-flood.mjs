/** Publishes on one gRPC stream with many messages in flight, and checks every response. */
import { errorOf, publishStream } from '../clients/grpc.mjs';
import { quick } from './measure.mjs';

const WINDOW = quick ? 256 : 4096;
const BATCH = 64;

/** Publishes `requests` repeatedly until `isEnough(sent)`, and returns the responses per second. */
export function publishAll(port, requests, isEnough, window = WINDOW) {
  const stream = publishStream(port);
  let sent = 0;
  let answered = 0;
  let rest = Buffer.alloc(0);
  const began = performance.now();
  return new Promise((resolve, reject) => {
    const pump = () => {
      while (!isEnough(sent) && sent + BATCH - answered <= window) {
        const from = sent % requests.length;
        stream.write(Buffer.concat(requests.slice(from, from + BATCH)));
        sent += Math.min(BATCH, requests.length - from);
      }
      if (answered < sent || !isEnough(sent)) return;
      stream.session.destroy();
      resolve((answered * 1000) / (performance.now() - began));
    };
    stream.on('data', (bytes) => {
      rest = rest.length === 0 ? bytes : Buffer.concat([rest, bytes]);
      let at = 0;
      while (rest.length - at >= 5 && rest.length - at >= 5 + rest.readUInt32BE(at + 1)) {
        const end = at + 5 + rest.readUInt32BE(at + 1);
        const error = errorOf(rest.subarray(at + 5, end));
        if (error !== null) return reject(new Error(`a publish failed: ${error}`));
        answered++;
        at = end;
      }
      rest = rest.subarray(at);
      pump();
    });
    pump();
  });
}

/** Connects the nodes of a bare cluster with grpc-js streams of Buffers. */
import { once } from 'node:events';
import { promisify } from 'node:util';
import grpc from '@grpc/grpc-js';

const PATH = '/bare.Peer/Data';
const OPTIONS = {
  'grpc.enable_retries': 0,
  'grpc.enable_channelz': 0,
  'grpc.enable_http_proxy': 0,
  'grpc-node.flow_control_window': 4 << 20,
};

const same = (bytes) => bytes;
const ignore = () => {};

/** Listens, and connects to `ports`. Calls `onStream` for each stream in either direction, and resolves with the own port. */
export async function openPeerStreams(ports, onStream) {
  const server = new grpc.Server(OPTIONS);
  const method = { requestStream: true, responseStream: true, requestDeserialize: same, responseSerialize: same };
  const accept = (stream) => {
    stream.on('error', ignore).sendMetadata(new grpc.Metadata());
    onStream(stream);
  };
  server.addService({ Data: { path: PATH, ...method } }, { Data: accept });
  const own = await promisify(server.bindAsync).call(server, '127.0.0.1:0', grpc.ServerCredentials.createInsecure());
  for (const port of ports) {
    const client = new grpc.Client(`127.0.0.1:${port}`, grpc.credentials.createInsecure(), OPTIONS);
    const stream = client.makeBidiStreamRequest(PATH, same, same).on('error', ignore);
    onStream(stream);
    await once(stream, 'metadata');
  }
  return own;
}

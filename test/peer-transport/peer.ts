/** A raw gRPC client that sends arbitrary data to a node's peer port. */
import { Client, credentials, type ServiceError } from '@grpc/grpc-js';
import { PATHS } from '../../src/peer-transport/dial.js';
import { BatchWriter } from '../../src/wire/batch.js';
import type { WireFrame } from '../../src/wire/frame-registry.js';
import { wake } from './world.js';

export function batchOf(...frames: WireFrame[]): Buffer {
  const writer = new BatchWriter(1 << 20, 1 << 20);
  for (const frame of frames) writer.add(frame);
  return writer.take() ?? Buffer.alloc(0);
}

export interface RawPeer {
  readonly received: Buffer[];
  /** The stream's final status, or null while it is open. */
  end: ServiceError | 'ok' | null;
  send(bytes: Buffer): void;
  close(): void;
}

const same = (bytes: Buffer) => bytes;

/** Opens a lane's stream without performing the handshake. */
export function rawPeer(address: string, lane: keyof typeof PATHS = 'control'): RawPeer {
  const client = new Client(address, credentials.createInsecure(), { 'grpc.use_local_subchannel_pool': 1 });
  const stream = client.makeBidiStreamRequest(PATHS[lane], same, same);
  const self: RawPeer = {
    received: [],
    end: null,
    send: (bytes) => stream.write(bytes),
    close() {
      stream.cancel();
      client.close();
    },
  };
  stream.on('data', (bytes: Buffer) => {
    self.received.push(bytes);
    wake();
  });
  stream.on('error', (error: ServiceError) => {
    self.end = error;
    wake();
  });
  stream.on('end', () => {
    self.end ??= 'ok';
    wake();
  });
  return self;
}

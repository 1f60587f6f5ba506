/** A gRPC client generated from proto/lumesh.proto, as a backend would create it. */
import { fileURLToPath } from 'node:url';
import grpc from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';

const PROTO = fileURLToPath(new URL('../../../proto/lumesh.proto', import.meta.url));
const definition = loadSync(PROTO, { longs: String, enums: String, defaults: true });
const Lumesh = grpc.makeGenericClientConstructor(definition['lumesh.v1.Lumesh'] as grpc.ServiceDefinition, 'Lumesh');

export const lumeshClient = (address: string, credentials = grpc.credentials.createInsecure()): grpc.Client =>
  new Lumesh(address, credentials);

export function subscribe(
  client: grpc.Client,
  channels: string[],
  metadata = new grpc.Metadata(),
  patterns: string[] = [],
  since: Record<string, string> = {},
) {
  type Subscribe = (request: object, metadata: grpc.Metadata) => grpc.ClientReadableStream<unknown>;
  return (client as unknown as { subscribe: Subscribe }).subscribe({ channels, patterns, since }, metadata);
}

export function followPresence(client: grpc.Client, channel: string): grpc.ClientReadableStream<unknown> {
  type Follow = (request: object) => grpc.ClientReadableStream<unknown>;
  return (client as unknown as { followPresence: Follow }).followPresence({ channel });
}

/** A decoded PublishReply. */
export interface Reply {
  success: string;
  fail: string;
  unconfirmed: string[];
  id: string;
  error: { code: number; message: string; retryAfterMs: string } | null;
}

export function publishStream(
  client: grpc.Client,
  metadata = new grpc.Metadata(),
): grpc.ClientDuplexStream<object, Reply> {
  type Open = (metadata: grpc.Metadata) => grpc.ClientDuplexStream<object, Reply>;
  return (client as unknown as { publishStream: Open }).publishStream(metadata);
}

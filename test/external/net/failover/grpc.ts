/** A grpc-js client with the published service config. */
import { readFileSync } from 'node:fs';
import grpc from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { packagePath } from '../../../../src/runtime/package-path.js';
import { SECRET } from './deployment.js';

const definition = loadSync(packagePath('proto/lumesh.proto'), { keepCase: true, defaults: true });
const { Lumesh } = grpc.loadPackageDefinition(definition).lumesh.v1;

export const connectGrpc = (host: string) =>
  new Lumesh(`ipv4:${host}:6787`, grpc.credentials.createInsecure(), {
    'grpc.service_config': readFileSync(packagePath('proto/lumesh.service-config.json'), 'utf8'),
    'grpc.use_local_subchannel_pool': 1,
    'grpc.enable_http_proxy': 0,
  });

export function loginAs(user: string): grpc.Metadata {
  const metadata = new grpc.Metadata();
  metadata.set('authorization', `Bearer ${user}:${SECRET}`);
  return metadata;
}

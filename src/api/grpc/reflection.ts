/** gRPC server reflection, which lets generic clients such as grpcurl and Postman discover the services. */
import type { Server } from '@grpc/grpc-js';
import type { MessageTypeDefinition, PackageDefinition } from '@grpc/proto-loader';
import descriptor, { type IDescriptorProto } from 'protobufjs/ext/descriptor/index.js';
import { lazyPackage } from '../../runtime/lazy.js';

const { FileDescriptorProto } = descriptor;
const grpcReflection = lazyPackage<typeof import('@grpc/reflection')>('@grpc/reflection');

/**
 * Returns a hook to call with each request path before grpc-js handles it. The hook adds the reflection service on
 * first use, because building it is slow and few nodes need it.
 */
export function reflectionOf(
  server: Server,
  definition: PackageDefinition,
  services: string[],
): (path: string) => void {
  let added = false;
  return (path) => {
    if (added || !path.startsWith('/grpc.reflection.')) return;
    added = true;
    addReflection(server, definition, services);
  };
}

function addReflection(server: Server, definition: PackageDefinition, services: string[]): void {
  // Every message type carries the descriptors of all files in the definition.
  const type = Object.values(definition).find((one): one is MessageTypeDefinition<object, object> => 'type' in one)!;
  const fileDescriptorProtos = type.fileDescriptorProtos.map(withMapEntries);
  const { ReflectionService } = grpcReflection();
  new ReflectionService({ type: { ...type, fileDescriptorProtos } }, { services }).addToServer(server);
}

/**
 * Renames map entry types as descriptor.proto requires, such as SinceEntry for the field `since`. protobufjs names the
 * type Since, which makes strict clients reject the file.
 */
function withMapEntries(file: Buffer): Buffer {
  const { messageType, ...rest } = FileDescriptorProto.toObject(FileDescriptorProto.decode(file));
  for (const message of messageType) nameEntries(message);
  return Buffer.from(FileDescriptorProto.encode(FileDescriptorProto.fromObject({ messageType, ...rest })).finish());
}

function nameEntries({ field = [], nestedType = [] }: IDescriptorProto): void {
  for (const nested of nestedType) {
    nameEntries(nested);
    const owner = nested.options?.mapEntry ? field.find(({ typeName }) => typeName === nested.name) : undefined;
    if (owner === undefined) continue;
    nested.name = `${owner.name!.replace(/(?:^|_)(.)/g, (_, first: string) => first.toUpperCase())}Entry`;
    owner.typeName = nested.name;
  }
}

/** Channel types, which the protocol derives from a name's prefix. */

export const USER_CHANNEL = '#server-to-user-';

export const isUserChannel = (name: string): boolean => name.startsWith(USER_CHANNEL);
export const isPresence = (name: string): boolean => name.startsWith('presence-');
export const isEncrypted = (name: string): boolean => name.startsWith('private-encrypted-');
export const isCache = (name: string): boolean => /^(private-encrypted-|private-|presence-)?cache-/.test(name);
export const needsSignature = (name: string): boolean => name.startsWith('private-') || isPresence(name);

/**
 * The headers of a resumable stream's entries that are not plain appends. Only a closing entry can have data. Streams
 * have no metadata.
 */
export const MARKS = { create: 'create', close: 'close', delete: 'delete' } as const;

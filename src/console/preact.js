/** Gives the type checker the types of `/console/preact.js`, which static-files.ts serves from the package. */
export * from 'preact';

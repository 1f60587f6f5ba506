/** `process.execve`, which the type declarations for Node.js 20 lack. */

type Execve = (file: string, args: readonly string[]) => never;

/** Replaces the program of this process. It is undefined before Node.js 22.15 and on Windows. */
export const execve = process.platform === 'win32' ? undefined : (process as { execve?: Execve }).execve;

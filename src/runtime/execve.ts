/** `process.execve`, which the type declarations for Node.js 20 lack. */

/** `env` is required, because Node.js before 22.21.1 and 24.10 passes an empty environment by default. */
type Execve = (file: string, args: readonly string[], env: NodeJS.ProcessEnv) => never;

/** Replaces the program of this process. It is undefined before Node.js 22.15 and on Windows. */
export const execve = process.platform === 'win32' ? undefined : (process as { execve?: Execve }).execve;

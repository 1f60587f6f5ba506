/** Builds the Go programs that tests use. */
import { fileURLToPath } from 'node:url';

const TESTS = fileURLToPath(new URL('..', import.meta.url));

/** Disables optimization and debug information to shorten the build. guides/grpc/install.sh uses the same flags. */
const QUICKLY = ['-gcflags=all=-N -l -dwarf=false', '-ldflags=-s -w'];

/**
 * Returns the command that builds package `program` of the module in `folder` to the file `out`. A lock serializes
 * builds, so that only the first one compiles the standard library on a cold cache.
 */
export function goBuild(folder: string, program: string, out: string): [string, ...string[]] {
  return ['flock', TESTS, 'env', 'CGO_ENABLED=0', 'go', '-C', folder, 'build', ...QUICKLY, '-o', out, program];
}

/**
 * Tells whether the user asked for the second default listener. If not, that listener opens only if it bypasses no check
 * of the first one (node/settings/implicit-listener.ts).
 */

/** The source of each explicitly set value, by path. */
type Sources = ReadonlyMap<string, string>;

export const IMPLICIT_INDEX = 1;

/**
 * `lumesh demo` and `lumesh start --temporary` move the implicit listener to the port in this variable. A `--set` flag
 * would count as the user's request to open that listener.
 */
export const IMPLICIT_PORT_VARIABLE = 'LUMESH_INTERNAL_IMPLICIT_PORT';

/**
 * Returns true if the configuration asks for the second listener. Its `bind` does not count, because the Compose files
 * set that address whether or not the application has Centrifugo clients.
 */
export const isSecondListenerExplicit = (sources: Sources): boolean =>
  [...sources.keys()].some((path) => /^servers($|\.1($|\.))/.test(path) && path !== 'servers.1.bind');

/** Returns the `--set` value that moves a listener to another port. The list is empty for the implicit listener. */
export const portFlags = (sources: Sources, index: number, port: number): string[] =>
  index === IMPLICIT_INDEX && !isSecondListenerExplicit(sources) ? [] : [`servers.${index}.port=${port}`];

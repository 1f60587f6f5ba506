/**
 * A setting with nothing after its colon usually counts as unset. That is unsafe if the unset setting allows more, because
 * commenting out the last item of a list, or the last line of a section, leaves such a blank.
 */

const LIST = 'has no value; write [] for an empty list, or remove the setting';
const NO_USERS = 'has no value, so the API requires no login; add a user, or remove the setting';
const wouldAllow = (what: string): string =>
  `has no value, which would allow ${what}; give it a value, or remove the setting`;

/** The keys are paths with `[]` in place of each list index. */
const ERRORS: ReadonlyMap<string, string> = new Map([
  ['access.users[].roles', `${LIST} to grant read and write`],
  ['access.users[].channels', `${LIST} to allow all channels`],
  ['access.users[].host', wouldAllow('logins from any address')],
  ['clients', wouldAllow('clients without a token')],
  ['clients.token', wouldAllow('clients without a token')],
  ['clients.token.issuer', wouldAllow('tokens of any issuer')],
  ['clients.token.audience', wouldAllow('tokens for any audience')],
  ['clients.token.requiredClaims', wouldAllow('tokens with any claims')],
  ['servers[].origins', wouldAllow('pages of any origin')],
]);

const WARNINGS: ReadonlyMap<string, string> = new Map([
  // CONNMIX configurations have these blanks. Without users, the API does not start on a public address.
  ['access', NO_USERS],
  ['access.users', NO_USERS],
  ['history[].map', 'has no value, so these channels are not maps; write "map: {}" for maps with the default settings'],
  ['servers', 'has no value, so the default listeners open; write [] for a node without client listeners'],
]);

const keyOf = (path: readonly string[]): string => path.join('.').replace(/\.\d+/g, '[]');

/** Returns the error for a blank value. An optional list that is unset differs from an empty one, so a blank is ambiguous. */
export const blankError = (path: readonly string[], isOptionalList: boolean): string | undefined =>
  ERRORS.get(keyOf(path)) ?? (isOptionalList ? LIST : undefined);

export const blankWarning = (path: readonly string[]): string | undefined => WARNINGS.get(keyOf(path));

/** Returns true for the lists that allow everything if they are unset, and nothing if they are empty. */
export const allowsAllIfUnset = (path: readonly string[]): boolean =>
  /^(access\.users\[\]\.(roles|channels)|clients\.(subscribe|mapWrite))$/.test(keyOf(path));

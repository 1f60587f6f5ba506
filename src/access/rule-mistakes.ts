/** Finds patterns in channel rules that do not mean what they appear to mean. */
import { isClaim, type Part, partsOf, patternsOf } from './channel-rules.js';

/** Returns the reason if a claim has no fixed boundary. With `{claims.tenant}*`, the tenant `a` would reach `ab`. */
export function ruleError(rule: string): string | null {
  const isVariable = (part?: Part): boolean => part !== undefined && part.kind !== 'text';
  const unbounded = patternsOf(rule).find((pattern) =>
    partsOf(pattern).some((part, i, parts) => isClaim(part) && (isVariable(parts[i - 1]) || isVariable(parts[i + 1]))),
  );
  if (unbounded === undefined) return null;
  return `"${unbounded}" has a claim directly next to a wildcard or placeholder, so one value could match the channels of another; put a separator such as ":" between them`;
}

export function ruleWarnings(rule: string, verifiesTokens: boolean): string[] {
  return patternsOf(rule).flatMap((pattern) => {
    const problem = patternWarning(partsOf(pattern), verifiesTokens);
    return problem === null ? [] : `"${pattern}" ${problem}`;
  });
}

function patternWarning(parts: readonly Part[], verifiesTokens: boolean): string | null {
  const [unknown] = parts.flatMap(({ kind, text }) => (kind === 'text' && text.match(/\{[^{}]*\}?/)) || []);
  if (unknown !== undefined) {
    const name = unknown.replace(/^\{((claims?|token|jwt)\b[.:]?)?|\}$/gi, '') || 'NAME';
    return `has the unknown placeholder ${unknown}, which matches only that exact text; write {claims.${name}} for a token claim, or {user} for the user ID`;
  }
  if (!verifiesTokens && parts.some(isClaim))
    return 'matches nothing on a listener that does not verify tokens; set a key in clients.token';
  const kinds = parts.map(({ kind }) => kind);
  const claim = kinds.indexOf('claim');
  if (claim <= kinds.indexOf('wildcard') || claim > kinds.lastIndexOf('wildcard')) return null;
  return "has a wildcard on both sides of its claim, so it also matches other tenants' channels that contain the value further on; put the claim before the first wildcard";
}

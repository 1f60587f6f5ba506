/** Tests the comparison of a token's claims with `requiredClaims`. */
import t from 'tap';
import { unmetRequirement } from '../../src/access/required-claims.js';

const accepts = (name, value, claim) => unmetRequirement({ [name]: claim }, [{ name, value }]) === null;

t.test('Required claims: a scope value with spaces requires all of its scopes', async (t) => {
  for (const claim of ['read write', 'write other read', ['write', 'read'], 'admin'])
    t.ok(accepts('scope', ['read write', 'admin'], claim), `${claim}`);
  for (const claim of ['read', ['write'], '', 'readwrite'])
    t.notOk(accepts('scope', ['read write'], claim), `${claim}`);
  t.notOk(accepts('scope', [' '], ''));
  t.notOk(accepts('group', ['sales team'], ['sales', 'team']));
});

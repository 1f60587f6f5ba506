/** `mix.jwt_verify`: converts the script's options and the token's claims. */
import { RejectionLog } from '../../../jwt/rejection-log.js';
import { Rejected } from '../../../jwt/verification-key.js';
import { verifyToken } from '../../../jwt/verify.js';
import type { ScriptConnection } from '../../host.js';
import { ScriptError } from '../../vm/stack.js';
import type { ModuleFactory } from '../module.js';
import { Options } from '../tables.js';
import { JsonDecoder } from './json-decode.js';

const OPTIONS = ['issuer', 'audience', 'algorithms', 'clock_tolerance'];

/** Takes the JSON claims of a valid token, and returns the rejection if it is revoked. */
type RevocationCheck = (claims: Buffer, connection: ScriptConnection | null) => Rejected | null;

export const jwt =
  (checkRevocation: RevocationCheck, clockErrorMs: () => number): ModuleFactory =>
  ({ stack, wait, log, meter, connection }) => {
    const rejections = new RejectionLog(log, meter);
    const decoder = new JsonDecoder(stack);

    /** The JSON text stays on the stack below the decoded value, because the decoder reads it in place. */
    const pushClaims = (L: number, claims: Buffer | Rejected): number => {
      if (claims instanceof Rejected) return stack.pushFailure(L, claims.error);
      stack.pushBytes(L, claims);
      const problem = decoder.decode(L, stack.toLString(L, -1), claims.length);
      return problem === null ? 1 : stack.pushFailure(L, `not a valid token: cannot decode its claims: ${problem}`);
    };

    return {
      functions: {
        'mix.jwt_verify'(L) {
          const token = stack.checkBytes(L, 1).toString('latin1');
          const key = stack.copyBytes(L, 2);
          const options = new Options(stack, L, 3, 'mix.jwt_verify').only(...OPTIONS);
          const issuer = options.texts('issuer');
          const audience = options.texts('audience');
          const algorithms = options.texts('algorithms');
          const clockTolerance = options.number('clock_tolerance');
          if (clockTolerance !== undefined && !(clockTolerance >= 0)) {
            throw new ScriptError('mix.jwt_verify: clock_tolerance must not be negative');
          }
          const client = connection();
          // A token that has expired by `os.time` is refused. The node's clock applies too, because revocations expire by it.
          const currentDate = new Date(Date.now() - Math.min(clockErrorMs(), 0));
          return wait(L, (resume) => {
            verifyToken(token, key, {
              currentDate,
              ...(issuer ? { issuer } : {}),
              ...(audience ? { audience } : {}),
              ...(algorithms ? { algorithms } : {}),
              ...(clockTolerance !== undefined ? { clockTolerance } : {}),
            }).then((verified) => {
              const claims = verified instanceof Rejected ? verified : (checkRevocation(verified, client) ?? verified);
              if (claims instanceof Rejected) rejections.record(claims, client);
              resume((L) => pushClaims(L, claims));
            });
          });
        },
      },
    };
  };

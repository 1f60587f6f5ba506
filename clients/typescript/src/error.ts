/** The error class of this package. */

export interface ErrorDetails {
  readonly code: string;
  readonly message: string;
  readonly retry: boolean;
  readonly field?: string | undefined;
  readonly retryAfterSeconds?: number | undefined;
}

/**
 * A failed call or a refused webhook. `code` is one of the API's error codes, or one that the client adds:
 * `unreachable`, `timeout`, `invalid_response`, `lease_lost` or `invalid_signature`.
 */
export class LumeshError extends Error {
  override readonly name = 'LumeshError';
  readonly code: string;
  /** True if repeating the call can help. */
  readonly retry: boolean;
  /** The parameter that caused the error. */
  readonly field: string | undefined;
  readonly retryAfterSeconds: number | undefined;

  constructor(details: ErrorDetails, options?: { cause?: unknown }) {
    super(details.message, options);
    this.code = details.code;
    this.retry = details.retry;
    this.field = details.field;
    this.retryAfterSeconds = details.retryAfterSeconds;
  }
}

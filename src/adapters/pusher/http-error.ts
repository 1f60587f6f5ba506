/** An error that the HTTP API returns to the caller with its status. */
export class HttpError extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

/** Throws if a validation function returned an error message. */
export function check(problem: string | null, status = 400): void {
  if (problem !== null) throw new HttpError(status, problem);
}

/** The interface that `fetch`, `node:http` and the WebSocket have in common. */

export interface HttpResponse {
  readonly status: number;
  readonly retryAfter: string | null | undefined;
  readonly text: string;
  /** Replaces `text` if the body has already been parsed. */
  readonly json?: object;
}

/** While the stage is `connecting`, no part of the request has been sent. */
export type Stage = 'connecting' | 'waiting';

export interface Exchange {
  readonly response: Promise<HttpResponse>;
  stage(): Stage;
  /** Ends the request and rejects `response`. This is cheaper than an `AbortSignal` for each request. */
  abort(): void;
}

export interface Attempt {
  /** If false, the exchange may skip the stage `connecting`. */
  readonly hasConnectLimit: boolean;
  /** True if an earlier attempt of the same call has failed. */
  readonly isRetry: boolean;
}

/** Sends one POST request. */
export type Post = (path: string, body: string, attempt: Attempt) => Exchange;
export type HeaderValues = Readonly<Record<string, string>>;

/**
 * A connection that has been idle for longer may have been dropped without notice. The time is measured with the wall
 * clock, because timers do not run while a serverless function is frozen.
 */
export const MAX_IDLE_MS = 4000;

/** The kinds of settings that the schema is made of. */
import * as z from 'zod';

/** What a person may want to know of a setting beside its type. */
export interface SettingDoc {
  /** What it does, and what raising and lowering it costs. */
  readonly doc: string;
  readonly unit?: string;
  /** Taken over on SIGHUP or file change without a restart. */
  readonly live?: boolean;
  /** Never printed or logged. */
  readonly secret?: boolean;
  /** The documented spelling of enum values that are stored under another one. Both spellings are accepted. */
  readonly shownAs?: Readonly<Record<string, string>>;
}

export function integer(doc: string, fallback: number, min: number, max: number, unit?: string) {
  return z.number().int().min(min).max(max).default(fallback).meta({ doc, unit });
}
export const text = (doc: string, fallback: string) => z.string().default(fallback).meta({ doc });
export const secret = (doc: string, live = false) =>
  z
    .string()
    .default('')
    .meta({ doc, secret: true, ...(live ? { live } : {}) });
export const flag = (doc: string, fallback: boolean) => z.boolean().default(fallback).meta({ doc });
export const port = (doc: string, fallback: number) => integer(`${doc} 0 takes any free one.`, fallback, 0, 65535);
export const file = (doc: string) => text(doc, '');
/** 1 to 65535. */
const PORT = /(?:[1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])/.source;
/** IPv6 in brackets. */
export const HOST_PORT = new RegExp(`^(\\[[0-9a-fA-F:.]+\\]|[^\\s:[\\]]+):${PORT}$`);
export const hostPort = () => z.string().regex(HOST_PORT, 'host:port with a port of 1 to 65535');
/** An origin in any letter case, with wildcards or a trailing slash; net/origins.ts matches it. */
export const origin = () =>
  z.string().regex(/^https?:\/\/[^\s/]+\/?$/i, 'an origin such as https://app.example.com or https://*.example.com');
/** Holds a secret that is live. */
export const liveFile = (doc: string) => z.string().default('').meta({ doc, live: true });

export const SECRET_FILE =
  'A file that holds the secret; blank lines around it are ignored. Use it instead of the setting without "File".';

export function serverTls(who: string) {
  return z
    .strictObject({
      cert: file(`PEM file of the certificate shown to ${who}, chain included. Empty: no TLS.`),
      key: file('PEM file of the private key of `cert`.'),
    })
    .prefault({});
}

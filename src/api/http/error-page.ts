/** The page that a browser gets instead of a JSON error if it cannot open the console. */
import type { MeshError } from '../../errors.js';
import type { Request } from './request.js';

const ADVICE: Partial<Record<MeshError['kind'], string>> = {
  not_authorised: 'Reload the page to log in as a user from <code>access.users</code>.',
  forbidden:
    'If the API has users, the console needs one with the <code>read</code> role for all channels. ' +
    'To log in as another user, open a private window or restart the browser.',
};

export const opensConsole = (request: Request): boolean =>
  request.path === '/' && request.header('accept').includes('text/html');

const escapeHtml = (text: string): string => text.replace(/[&<>]/g, (character) => `&#${character.charCodeAt(0)};`);

/** The style is inline, because the console's files would be refused too. */
export function errorPage({ kind, message }: MeshError): { type: string; body: string } {
  const body = `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>lumesh</title>
<body style="max-width: 36rem; margin: 15vh auto; padding: 0 1rem; font: 16px/1.5 system-ui, sans-serif; overflow-wrap: anywhere">
<h1>You cannot open the console</h1>
<p>The node refused the request: ${escapeHtml(message)}.</p>
<p>${ADVICE[kind] ?? ''}</p>
`;
  return { type: 'text/html; charset=utf-8', body };
}

/**
 * Compose's list form and `docker run --env-file` pass quotation marks on as part of a value. lumesh does not remove them,
 * because a backend that reads the same variable signs its tokens with them.
 */

/** Returns the text without the quotation marks around it, if it has any. */
export const unquoted = (text: string): string => text.replace(/^\s*(["'])(.*)\1\s*$/s, '$2');

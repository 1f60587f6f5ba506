/** The format of `access.users[].passwordHash`. */

/** The hash must have at least 16 bytes, because a truncated hash would also match other passwords. */
export const SCRYPT_HASH = /^scrypt\$(\d{1,8})\$(\d{1,3})\$(\d{1,3})\$([A-Za-z0-9+/]+=*)\$([A-Za-z0-9+/]{22,}=*)$/;

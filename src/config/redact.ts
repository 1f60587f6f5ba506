/** Recognizes secrets that the schema cannot mark: those in script options and in URLs. */

const SECRET_NAME =
  /secret|passw(or)?d|passphrase|credential|authorization|(?<!public[_-]?)key$|(token|pass|jwt|sig|signature|static_headers)$/i;

/** Returns true if a script option, environment variable or query parameter of this name probably holds a secret. */
export function isSecretName(name: string): boolean {
  return SECRET_NAME.test(name);
}

/** Replaces the credentials and secret query parameters of every URL in `text` with `***`. The scheme may be missing. */
export function redactUrls(text: string): string {
  return text
    .replace(/(?<=:\/\/)(?:[^\s/?#":]*:[^\s"]*|[^\s/?#"]+)@/g, '***@')
    .replace(/(?<=^|[\s"'])(?![^\s"']*:\/\/)[^\s"':]*:\S+@/g, '***@')
    .replace(/([?&])([\w.-]+)=[^\s&"]+/g, (all, mark: string, name: string) =>
      isSecretName(name) ? `${mark}${name}=***` : all,
    );
}

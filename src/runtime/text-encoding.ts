/**
 * Returns the encoding of a text file, as a label for TextDecoder. Windows PowerShell writes UTF-16. Without a byte order mark,
 * the zero byte of the first ASCII character gives the byte order (YAML 1.2, section 5.2).
 */
export function encodingOf([first, second]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  if ((first === 0xff && second === 0xfe) || second === 0) return 'utf-16le';
  return (first === 0xfe && second === 0xff) || first === 0 ? 'utf-16be' : 'utf-8';
}

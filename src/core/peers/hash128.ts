/**
 * A fast 128-bit string hash for ring points and view digests. All versions must compute the same hash, so changing it
 * breaks the peer protocol. It is not cryptographic.
 */

export interface Hash {
  readonly a: number;
  readonly b: number;
  readonly c: number;
  readonly d: number;
}

/**
 * Returns four unsigned 32-bit words. Each UTF-16 code unit is mixed into every word, and a final step mixes the words
 * together.
 */
export function hash128(text: string): Hash {
  let a = 0x243f6a88;
  let b = 0x85a308d3;
  let c = 0x13198a2e;
  let d = 0x03707344;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    a = rotate(Math.imul(a ^ unit, 0x9e3779b1), 13);
    b = (rotate(Math.imul(b ^ unit, 0x85ebca77), 15) + a) | 0;
    c = (Math.imul(c ^ unit, 0xc2b2ae3d) + b) | 0;
    d = rotate(Math.imul(d ^ unit, 0x27d4eb2f), 17) ^ c;
  }
  a = avalanche(a ^ d ^ text.length);
  b = avalanche(b ^ a);
  c = avalanche(c ^ b);
  d = avalanche(d ^ c);
  return { a: avalanche(a ^ d) >>> 0, b: b >>> 0, c: c >>> 0, d: d >>> 0 };
}

function rotate(x: number, by: number): number {
  return (x << by) | (x >>> (32 - by));
}

/** MurmurHash3's finalizer. Each input bit flips each output bit with a probability close to 50%. */
function avalanche(x: number): number {
  let y = x ^ (x >>> 16);
  y = Math.imul(y, 0x85ebca6b);
  y ^= y >>> 13;
  y = Math.imul(y, 0xc2b2ae35);
  return y ^ (y >>> 16);
}

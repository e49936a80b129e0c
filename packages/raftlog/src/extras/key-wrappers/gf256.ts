// The field is GF(2^8) with the polynomial x^8 + x^4 + x^3 + x + 1 (FIPS 197 section 4.2). Products are computed with
// shifts and masks. A lookup table would have secret indices, which leak through the timing of the CPU cache.

const POLYNOMIAL = 0x11b

/** Multiplies two elements of GF(2^8). No branch or memory address depends on the values. */
export function multiply(a: number, b: number): number {
  let product = 0
  let factor = a
  for (let bit = 0; bit < 8; bit += 1) {
    product ^= factor & -((b >> bit) & 1)
    factor <<= 1
    factor ^= POLYNOMIAL & -(factor >> 8)
  }
  return product
}

/** Returns the multiplicative inverse in GF(2^8), which is a^254. Returns 0 for 0, which has no inverse. */
export function invert(a: number): number {
  let power = a
  let result = 1
  for (let bit = 0; bit < 7; bit += 1) {
    power = multiply(power, power)
    result = multiply(result, power)
  }
  return result
}

// Shamir's secret sharing over GF(2^8) ("How to share a secret", 1979).

import type { RandomSource } from '../ports.ts'

/** One share of a secret. `y` has one value for each byte of the secret: its polynomial at `x`, which is never 0. */
export interface Point {
  readonly x: number
  readonly y: Uint8Array<ArrayBuffer>
}

/**
 * Splits `secret` into `n` points, of which any `k` recover it. Each byte is the value at 0 of a polynomial of degree
 * `k - 1`. The other coefficients are random and may be zero, so that `k - 1` points reveal nothing about the secret.
 */
export function splitBytes(
  secret: Uint8Array,
  { k, n, random }: { readonly k: number; readonly n: number; readonly random: RandomSource },
): readonly Point[] {
  const drawn = random.bytes((k - 1) * secret.length)
  if (drawn.length !== (k - 1) * secret.length) throw new RangeError('random source gave a wrong number of bytes')
  const points = Array.from({ length: n }, (_, at): Point => {
    const x = at + 1
    const y = new Uint8Array(secret.length)
    // Horner's rule, from the highest coefficient down.
    for (let degree = k - 1; degree >= 0; degree -= 1) {
      for (let byte = 0; byte < y.length; byte += 1) {
        const coefficient = degree === 0 ? secret[byte] : drawn[(degree - 1) * secret.length + byte]
        y[byte] = multiply(y[byte] ?? 0, x) ^ (coefficient ?? 0)
      }
    }
    return { x, y }
  })
  drawn.fill(0)
  return points
}

/**
 * Returns a function that evaluates, at any `x`, the polynomials of lowest degree through `points`. The points must
 * have different `x`. It uses Lagrange interpolation, and computes the terms that do not depend on `x` once.
 */
export function polynomialThrough(points: readonly Point[]): (x: number) => Uint8Array<ArrayBuffer> {
  const spreads = points.map((point) =>
    points.reduce((product, other) => (other === point ? product : multiply(product, other.x ^ point.x)), 1),
  )
  return (x) => {
    const given = points.find((point) => point.x === x)
    if (given !== undefined) return given.y.slice()
    const all = points.reduce((product, point) => multiply(product, point.x ^ x), 1)
    const result = new Uint8Array(points[0]?.y.length ?? 0)
    points.forEach((point, at) => {
      const weight = multiply(all, invert(multiply(point.x ^ x, spreads[at] ?? 0)))
      for (let byte = 0; byte < result.length; byte += 1) {
        result[byte] = (result[byte] ?? 0) ^ multiply(point.y[byte] ?? 0, weight)
      }
    })
    return result
  }
}

/** x^8 + x^4 + x^3 + x + 1, from FIPS 197 section 4.2. */
const FIELD_POLYNOMIAL = 0x11b

/** No branch or address depends on the values. A lookup table would leak its indices through the CPU cache. */
export function multiply(a: number, b: number): number {
  let product = 0
  let factor = a
  for (let bit = 0; bit < 8; bit += 1) {
    product ^= factor & -((b >> bit) & 1)
    factor <<= 1
    factor ^= FIELD_POLYNOMIAL & -(factor >> 8)
  }
  return product
}

/** The inverse is a^254. Returns 0 for 0, which has no inverse. */
export function invert(a: number): number {
  let power = a
  let result = 1
  for (let bit = 0; bit < 7; bit += 1) {
    power = multiply(power, power)
    result = multiply(result, power)
  }
  return result
}

import { createHash, type KeyObject } from 'node:crypto'

// Verifies Ed25519ph (RFC 8032 section 5.1), which cosign 3 writes and Node lacks. All values here are public, so the
// time that a step takes reveals nothing.

/** A point in extended coordinates. */
type Point = readonly [x: bigint, y: bigint, z: bigint, t: bigint]

const P = 2n ** 255n - 19n
const ORDER = 2n ** 252n + 27742317777372353535851937790883648493n
const D = 37095705934669439343138083508754565189542113879843219016388785533085940283555n
const BASE_POINT = '5866666666666666666666666666666666666666666666666666666666666666'
const PREFIX = 'SigEd25519 no Ed25519 collisions\x01\x00'
const HALF_BYTES = 32

const mod = (value: bigint): bigint => ((value % P) + P) % P
const littleEndian = (bytes: Uint8Array): bigint => BigInt(`0x${Buffer.from(bytes).reverse().toString('hex')}`)

function power(base: bigint, exponent: bigint): bigint {
  let result = 1n
  for (const bit of exponent.toString(2)) result = mod(result * result * (bit === '1' ? base : 1n))
  return result
}

function add([x1, y1, z1, t1]: Point, [x2, y2, z2, t2]: Point): Point {
  const [a, b] = [mod((y1 - x1) * (y2 - x2)), mod((y1 + x1) * (y2 + x2))]
  const [c, d] = [mod(2n * D * t1 * t2), mod(2n * z1 * z2)]
  const [e, f, g, h] = [b - a, d - c, d + c, b + a]
  return [mod(e * f), mod(g * h), mod(f * g), mod(e * h)]
}

function multiply(scalar: bigint, point: Point): Point {
  let sum: Point = [0n, 1n, 1n, 0n]
  for (const bit of scalar.toString(2)) {
    sum = add(sum, sum)
    if (bit === '1') sum = add(sum, point)
  }
  return sum
}

/** Returns `null` unless the bytes are the canonical encoding of a point. */
function decodePoint(bytes: Uint8Array): Point | null {
  const encoded = littleEndian(bytes)
  const [y, sign] = [BigInt.asUintN(255, encoded), encoded >> 255n]
  const square = mod((y * y - 1n) * power(mod(D * y * y + 1n), P - 2n))
  const guess = power(square, (P + 3n) / 8n)
  const root = mod(guess * guess) === square ? guess : mod(guess * power(2n, (P - 1n) / 4n))
  if (y >= P || mod(root * root) !== square || (root === 0n && sign === 1n)) return null
  const x = root % 2n === sign ? root : P - root
  return [x, y, 1n, mod(x * y)]
}

/** Whether an Ed25519 key has signed the SHA-512 of the data, without a context. */
export function verifyEd25519ph(data: Uint8Array, key: KeyObject, signature: Uint8Array): boolean {
  if (signature.length !== 2 * HALF_BYTES) return false
  const publicKey = key.export({ format: 'der', type: 'spki' }).subarray(-HALF_BYTES)
  const [first, s] = [signature.subarray(0, HALF_BYTES), littleEndian(signature.subarray(HALF_BYTES))]
  const [base, a, r] = [Buffer.from(BASE_POINT, 'hex'), publicKey, first].map(decodePoint)
  if (!base || !a || !r || s >= ORDER) return false
  const message = createHash('sha512').update(data).digest()
  const k = littleEndian(createHash('sha512').update(PREFIX).update(first).update(publicKey).update(message).digest())
  const [[x1, y1, z1], [x2, y2, z2]] = [multiply(s, base), add(r, multiply(k % ORDER, a))]
  return mod(x1 * z2 - x2 * z1) === 0n && mod(y1 * z2 - y2 * z1) === 0n
}

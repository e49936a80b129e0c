import { formatHex } from '@leastwise/base'
import type { Certificate } from './certificate.ts'

/** The curve y² = x³ - 3x + b over the integers modulo p (SEC 2 section 2). A coordinate has `size` bytes. */
interface Curve {
  readonly size: number
  readonly p: bigint
  readonly b: bigint
}

const CURVES: Readonly<Record<'p256' | 'p384' | 'p521', Curve>> = {
  p256: {
    size: 32,
    p: 2n ** 256n - 2n ** 224n + 2n ** 192n + 2n ** 96n - 1n,
    b: 0x5ac635d8aa3a93e7b3ebbd55769886bc651d06b0cc53b0f63bce3c3e27d2604bn,
  },
  p384: {
    size: 48,
    p: 2n ** 384n - 2n ** 128n - 2n ** 96n + 2n ** 32n - 1n,
    b: 0xb3312fa7e23ee7e4988e056be3f82d19181d9c6efe8141120314088f5013875ac656398d8a2ed19d2a85c8edd3ec2aefn,
  },
  p521: {
    size: 66,
    p: 2n ** 521n - 1n,
    b: 0x51953eb9618e1c9a1f929a21a0b68540eea2da725b99b315f3b8b489918ef109e156193951ec7e937b1652c0bd3bb1bf073573df883d2c34f1ef451fd46b503f00n,
  },
}

/** Whether the public key is an ECDSA key that is not a point on its curve. OpenSSL cannot read such a key. */
export function isOffCurve({ keyType, publicKey }: Pick<Certificate, 'keyType' | 'publicKey'>): boolean {
  if (keyType === 'rsa' || keyType === 'ed25519') return false
  const { size, p, b } = CURVES[keyType]
  const end = publicKey.length
  const x = BigInt(`0x${formatHex(publicKey.subarray(end - 2 * size, end - size))}`)
  const y = BigInt(`0x${formatHex(publicKey.subarray(end - size, end))}`)
  return x >= p || y >= p || (y * y - (x * x - 3n) * x - b) % p !== 0n
}

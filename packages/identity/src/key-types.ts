/** The key types that a node can have. Docker's nodes generate P-256 keys. */
export type NodeKeyType = 'p256' | 'p384' | 'ed25519'

/** The key types that a certificate can have: those of nodes, and for a CA also P-521 and RSA of 2048 to 8192 bits. */
export type KeyType = NodeKeyType | 'p521' | 'rsa'

/** The accepted signature algorithms. RSA signatures use PKCS #1 v1.5. SHA-1 and RSA-PSS are not accepted. */
export type SignatureAlgorithm =
  'ecdsa-sha256' | 'ecdsa-sha384' | 'ecdsa-sha512' | 'ed25519' | 'rsa-sha256' | 'rsa-sha384' | 'rsa-sha512'

/** The curves of ECDSA. `size` is that of a coordinate, and of each half of a signature, in bytes. */
export const CURVES = {
  p256: { namedCurve: 'P-256', size: 32 },
  p384: { namedCurve: 'P-384', size: 48 },
  p521: { namedCurve: 'P-521', size: 66 },
} as const

export const ED25519_KEY_BYTES = 32

// The sizes of an RSA modulus, and so of a signature. Docker Swarm requires 2048 bits. The maximum of 8192 bits limits
// the cost of a verification.
export const MIN_RSA_BYTES = 256
export const MAX_RSA_BYTES = 1024

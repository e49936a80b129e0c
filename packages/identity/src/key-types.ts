/** The key types that a node can have. Docker's nodes generate P-256 keys. */
export type NodeKeyType = 'p256' | 'p384' | 'ed25519'

/** The key types that a certificate can have: those of nodes, and for a CA also P-521 and RSA of 2048 to 8192 bits. */
export type KeyType = NodeKeyType | 'p521' | 'rsa'

/** The accepted signature algorithms. RSA signatures use PKCS #1 v1.5. SHA-1 and RSA-PSS are not accepted. */
export type SignatureAlgorithm =
  'ecdsa-sha256' | 'ecdsa-sha384' | 'ecdsa-sha512' | 'ed25519' | 'rsa-sha256' | 'rsa-sha384' | 'rsa-sha512'

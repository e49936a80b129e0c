// The part of @noble/curves that `trust` uses. The package's own declarations do not compile with our compiler.
export declare const ed25519ph: {
  verify(signature: Uint8Array, message: Uint8Array, publicKey: Uint8Array, options: { zip215: boolean }): boolean
}

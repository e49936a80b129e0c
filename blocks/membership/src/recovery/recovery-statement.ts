import {
  checkBytes,
  checkString,
  concatBytes,
  copyBytes,
  copyData,
  DIGEST,
  having,
  isVerified,
  readPureOptions,
  VERIFIER,
} from '@leastwise/base'
import { signatureAlgorithmOf } from '@leastwise/identity/certificate/algorithms.ts'
import { type Csr, toCsr } from '@leastwise/identity/certificate/csr.ts'
import { SIGNER } from '@leastwise/identity/certificate/option-rules.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { Digest, SignatureVerifier, Signer, VerificationKey } from '@leastwise/identity/ports.ts'
import { RECOVERY_CHALLENGE_BYTES } from './recovery-challenge.ts'

/** The data that a node signs with the key of its expired certificate, to request a new certificate. */
export interface RecoveryStatement {
  readonly clusterId: string
  readonly nodeId: string
  /** The serial number of the node's last certificate in lower-case hex. */
  readonly serial: string
  /** The challenge of {@link RECOVERY_CHALLENGE_BYTES} bytes, from the manager that gets the request. */
  readonly challenge: Uint8Array
  /** The CSR for the new key. The signature covers it, so only this key can get the new certificate. */
  readonly csr: Csr
}

const utf8 = /* @__PURE__ */ new TextEncoder()

// A prefix of 64 bytes for domain separation. No certificate or request begins with it, and a TLS 1.2 client can choose
// only the first 32 bytes that a server signs.
const CONTEXT = /* @__PURE__ */ utf8.encode('leastwise recovery statement v1: this key asks for its successor')

/** Returns the bytes to sign: the fixed prefix of 64 bytes, then each field with a length prefix of two bytes. */
function encodeStatement({ clusterId, nodeId, serial, challenge, csr }: RecoveryStatement, digest: Digest): Uint8Array {
  checkString('clusterId', clusterId)
  checkString('nodeId', nodeId)
  checkString('serial', serial)
  checkBytes('challenge', challenge)
  if (challenge.length !== RECOVERY_CHALLENGE_BYTES)
    throw new RangeError(`a challenge must have ${RECOVERY_CHALLENGE_BYTES} bytes, got ${challenge.length}`)
  const parts = [utf8.encode(clusterId), utf8.encode(nodeId), utf8.encode(serial), challenge, digest.sha256(csr.der)]
  if (parts.some(({ length }) => length > 0xff_ff))
    throw new RangeError('a part of a recovery statement is longer than 65535 bytes')
  return concatBytes([
    CONTEXT,
    ...parts.flatMap((part) => [Uint8Array.of(part.length >>> 8, part.length & 0xff), part]),
  ])
}

/**
 * Signs a statement with the key whose certificate has expired.
 *
 * @throws RangeError if the challenge does not have {@link RECOVERY_CHALLENGE_BYTES} bytes.
 */
export async function signRecovery(
  statement: RecoveryStatement,
  options: { readonly signer: Signer; readonly digest: Digest },
): Promise<Uint8Array<ArrayBuffer>> {
  const rules = { signer: SIGNER, digest: DIGEST }
  const { signer, digest } = readPureOptions('signRecovery', options, rules)
  return await signer.sign(encodeStatement(statement, digest))
}

/**
 * Verifies that `key` has signed this statement.
 *
 * @param key - The public key of the last certificate that the cluster recorded for the node, never one that came with
 *   the request.
 * @throws {@link IdentityError} `RECOVERY_PROOF_INVALID` if it did not.
 * @throws RangeError if the challenge does not have {@link RECOVERY_CHALLENGE_BYTES} bytes.
 */
export async function verifyRecovery(
  statement: RecoveryStatement,
  signature: Uint8Array,
  options: { readonly key: VerificationKey; readonly verifier: SignatureVerifier; readonly digest: Digest },
): Promise<void> {
  const rules = {
    key: having('publicKey', 'a certificate, or { keyType, publicKey }'),
    verifier: VERIFIER,
    digest: DIGEST,
  }
  const { key: givenKey, verifier, digest } = readPureOptions('verifyRecovery', options, rules)
  const { csr } = statement
  const key = copyData(givenKey)
  const signed = encodeStatement(statement, digest)
  if (isVerified(await verifier.verify(key, signatureAlgorithmOf(key.keyType), signed, copyBytes(signature)))) {
    // The statement covers only `der`, and the caller goes on to read the key.
    toCsr(csr)
    return
  }
  throw new IdentityError(
    'RECOVERY_PROOF_INVALID',
    'recovery is not signed by the key of the last certificate of the node; use that key, or join again with a token',
  )
}

// Signs and verifies eviction lists. A list counts only if it is for this cluster, is valid now, and is signed by a
// root or by a manager that is not evicted. So it can travel over any transport, and a worker cannot evict anybody.

import { checkArgument, checkBytes, checkNumberType, isVerified, toNumber } from '@leastwise/base'
import { canSign, signatureAlgorithmOf } from '@leastwise/identity/certificate/algorithms.ts'
import { allWithFields, type Certificate, parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import type { ClusterId } from '@leastwise/identity/certificate/node-identity.ts'
import { isWithin } from '@leastwise/identity/certificate/validity.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { CLUSTER_ID } from '@leastwise/identity/helpers/rules.ts'
import { MAX_BACKDATE_MS } from '@leastwise/identity/issuing/lifetime.ts'
import type { SignatureVerifier, Signer } from '@leastwise/identity/ports.ts'
import { MAX_CHAIN_CERTIFICATES } from '@leastwise/identity/verifying/chain.ts'
import { verifyInAnyZone } from '@leastwise/identity/verifying/verify.ts'
import { MAX_EVICTIONS } from './eviction-book.ts'
import { checkEviction, encodeEviction } from './eviction-codec.ts'
import { evictionHitting } from './eviction-set.ts'
import { type EvictionView, listedIssuers } from './eviction-view.ts'
import {
  appendSignature,
  type EvictionList,
  encodeUnsigned,
  type ListHead,
  MAX_EVICTION_LIST_LIFETIME_MS,
  readSignedList,
  type SignedParts,
  signedBytes,
} from './list-codec.ts'
import type { PartDigests } from './list-parts.ts'

/** The key that signs an eviction list: that of a root, or that of a manager together with its certificate chain. */
export interface ListSigner {
  readonly signer: Signer
  /** The manager's certificate, followed by its intermediates. It is empty if the key belongs to a root. */
  readonly chain: readonly Certificate[]
}

const isWholeSecond = (ms: number): boolean => Number.isSafeInteger(ms) && ms >= 0 && ms % 1000 === 0
const isSequence = (value: number): boolean => Number.isSafeInteger(value) && value >= 0 && value < 2 ** 48

/**
 * Signs a complete or incremental eviction list, and returns the bytes to send to the peers.
 *
 * @throws RangeError if a sequence number or a time is invalid, if the list is valid for longer than 7 days, or if
 *   there are too many evictions.
 */
export async function signEvictionList(list: EvictionList, by: ListSigner): Promise<Uint8Array<ArrayBuffer>> {
  const { evictions } = list
  if (evictions.length > MAX_EVICTIONS)
    throw new RangeError(`an eviction list must have at most ${MAX_EVICTIONS} entries`)
  for (const eviction of evictions) checkEviction(eviction)
  return await signList(list, evictions.map(encodeEviction), by)
}

/**
 * Validates the header of an eviction list, and signs it together with content that is already encoded.
 *
 * @param content - The encoded entries, or the digests of the parts that hold them.
 * @throws RangeError as {@link signEvictionList}.
 */
export async function signList(
  list: ListHead,
  content: readonly Uint8Array[] | PartDigests,
  listSigner: ListSigner,
): Promise<Uint8Array<ArrayBuffer>> {
  checkListArguments(list, listSigner)
  const algorithm = signatureAlgorithmOf(listSigner.signer.keyType)
  const unsignedList = encodeUnsigned(
    list,
    content,
    listSigner.chain.map(({ der }) => der),
    algorithm,
  )
  const signature = await listSigner.signer.sign(signedBytes(unsignedList))
  checkBytes('the result of signer.sign', signature)
  return appendSignature(unsignedList, signature)
}

function checkListArguments(list: ListHead, { chain }: ListSigner): void {
  const { sequence, base, issuedAt, validUntil } = list
  checkArgument('signEvictionList', 'clusterId', list.clusterId, CLUSTER_ID)
  checkNumberType('issuedAt', issuedAt)
  checkNumberType('validUntil', validUntil)
  if (!isSequence(sequence) || !isSequence(base) || base > sequence)
    throw new RangeError('sequence and base must be whole numbers under 2^48, base no larger than sequence')
  if (!isWholeSecond(issuedAt) || !isWholeSecond(validUntil) || validUntil < issuedAt)
    throw new RangeError('issuedAt and validUntil must be whole seconds, one after the other')
  if (validUntil - issuedAt > MAX_EVICTION_LIST_LIFETIME_MS)
    throw new RangeError(`an eviction list must be valid for at most ${MAX_EVICTION_LIST_LIFETIME_MS} ms`)
  if (chain.length > MAX_CHAIN_CERTIFICATES)
    throw new RangeError(`the chain of a signer must have at most ${MAX_CHAIN_CERTIFICATES} certificates`)
}

/** Options of {@link proveList}. */
export interface VerifyEvictionListOptions {
  readonly roots: readonly Certificate[]
  readonly clusterId: ClusterId
  /** The current time in epoch milliseconds. */
  readonly now: number
  readonly verifier: SignatureVerifier
  /** The evictions that this peer already knows. A list that an evicted manager has signed is refused. */
  readonly view: EvictionView
}

/**
 * Copies a received list or part as bytes. Another typed array can have the same hash, but other numbers. Anything but
 * an array gives no bytes, because its `length` could be any number.
 */
export const copyPiece = (piece: Uint8Array): Uint8Array =>
  Uint8Array.from(ArrayBuffer.isView(piece) || Array.isArray(piece) ? piece : [])

const untrusted = (problem: string): IdentityError =>
  new IdentityError('EVICTION_LIST_UNTRUSTED', `eviction list ${problem}; ask another manager for its current one`)

/**
 * Returns the certificates whose keys may have signed the list. For a list with a signer's chain, that is the verified
 * manager's certificate. Otherwise it is every root that is valid at `now`.
 */
async function signersOf(signedList: SignedParts, options: VerifyEvictionListOptions): Promise<readonly Certificate[]> {
  const { roots, now, clusterId, verifier, view } = options
  const validRoots = allWithFields(roots).filter((root) => isWithin(root, now))
  if (roots.length > 0 && validRoots.length === 0)
    throw new IdentityError(
      'EVICTION_LIST_UNTRUSTED',
      'eviction list cannot be verified, because no root is valid now; check the clock of this machine, and the end of the root',
    )
  if (signedList.signerChain.length === 0) return validRoots
  try {
    const chain = signedList.signerChain.map((der) => parseCertificate(der))
    const isRevokedIssuer = listedIssuers({ readView: () => view, now: () => now })
    const peer = await verifyInAnyZone(chain, { roots, now, clusterId, verifier, isRevokedIssuer })
    if (peer.role !== 'manager' || evictionHitting(view.set, peer, now) !== null)
      throw untrusted('is signed by a node that is not a manager, or is no longer one')
    return chain.slice(0, 1)
  } catch (cause) {
    // A `TypeError` is a mistake of the caller or its verifier, and says nothing about the list.
    if (cause instanceof TypeError) throw cause
    if (cause instanceof IdentityError && cause.code === 'EVICTION_LIST_UNTRUSTED') throw cause
    throw new IdentityError(
      'EVICTION_LIST_UNTRUSTED',
      'eviction list has a signer that is not a valid node of this cluster; ask another manager for its current one',
      { cause },
    )
  }
}

/**
 * Verifies a single-part list or the header of a multi-part list. The list must be valid now. It must be signed by one
 * of the roots, or by a manager of this cluster that is not known to be evicted. The entries are not decoded here, so a
 * forged list costs no decoding.
 *
 * @throws {@link IdentityError} `EVICTION_LIST_TOO_LARGE`, `EVICTION_LIST_MALFORMED` if the encoding is not canonical,
 *   `EVICTION_LIST_WRONG_CLUSTER`, `EVICTION_LIST_UNTRUSTED` if no authorized signer signed it,
 *   `EVICTION_LIST_NOT_YET_VALID` if its issue time is more than an hour in the future, `EVICTION_LIST_EXPIRED`.
 */
export async function proveList(bytes: Uint8Array, options: VerifyEvictionListOptions): Promise<SignedParts> {
  // `verifyPeer` accepts a function as the time, but the comparisons below would pass with it.
  toNumber('now', options.now)
  const signedList = readSignedList(copyPiece(bytes))
  if (signedList.head.clusterId !== options.clusterId) {
    throw new IdentityError(
      'EVICTION_LIST_WRONG_CLUSTER',
      'eviction list is of another cluster; ask a manager of this cluster',
    )
  }
  let isSigned = false
  for (const signer of await signersOf(signedList, options)) {
    if (!canSign(signer.keyType, signedList.algorithm)) continue
    isSigned ||= isVerified(
      await options.verifier.verify(signer, signedList.algorithm, signedList.signed, signedList.signature),
    )
  }
  if (!isSigned) throw untrusted('has an invalid signature')
  // The tolerated clock skew is the same as for certificates. With a later issue time, the expiry would not prove that
  // the list is fresh.
  if (signedList.head.issuedAt - options.now > MAX_BACKDATE_MS) {
    throw new IdentityError(
      'EVICTION_LIST_NOT_YET_VALID',
      'eviction list is from the future; compare the clocks, or ask another manager for its current one',
    )
  }
  if (options.now > signedList.head.validUntil) {
    throw new IdentityError('EVICTION_LIST_EXPIRED', 'eviction list has expired; ask a manager for its current one')
  }
  return signedList
}

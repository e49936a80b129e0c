// Signs and verifies eviction lists. A list counts only if it is for this cluster, is valid now, and is signed by a
// root or by a manager that is not evicted. So it can travel over any transport, and a worker cannot evict anybody.

import { checkArgument, checkBytes, checkNumberType, isVerified, toNumber } from '@leastwise/base'
import { canSign, signatureAlgorithmOf } from '../../certificate/algorithms.ts'
import { allWithFields, type Certificate } from '../../certificate/certificate.ts'
import { MAX_CHAIN_CERTIFICATES } from '../../certificate/chain.ts'
import type { ClusterId } from '../../certificate/names/node-identity.ts'
import { CLUSTER_ID } from '../../certificate/option-rules.ts'
import { isWithin } from '../../certificate/validity.ts'
import { IdentityError } from '../../errors.ts'
import { MAX_BACKDATE_MS } from '../../issuing/lifetime.ts'
import type { SignatureVerifier, Signer } from '../../ports.ts'
import {
  appendSignature,
  encodeUnsigned,
  type ListHead,
  MAX_EVICTION_LIST_LIFETIME_MS,
  readSignedList,
  type SignedParts,
  signedBytes,
} from './list-codec.ts'
import type { PartDigests } from './part-digests.ts'

/** The key that signs an eviction list: that of a root, or that of a manager together with its certificate chain. */
export interface ListSigner {
  readonly signer: Signer
  /** The manager's certificate, followed by its intermediates. It is empty if the key belongs to a root. */
  readonly chain: readonly Certificate[]
}

const isWholeSecond = (ms: number): boolean => Number.isSafeInteger(ms) && ms >= 0 && ms % 1000 === 0
const isSequence = (value: number): boolean => Number.isSafeInteger(value) && value >= 0 && value < 2 ** 48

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

/** What a list is verified against. */
export interface ListTrust {
  readonly roots: readonly Certificate[]
  readonly clusterId: ClusterId
  /** The current time in epoch milliseconds. */
  readonly now: number
  readonly verifier: SignatureVerifier
}

/**
 * Copies a received list or part as bytes. Another typed array can have the same hash, but other numbers. Anything but
 * an array gives no bytes, because its `length` could be any number.
 */
export const copyPiece = (piece: Uint8Array): Uint8Array =>
  Uint8Array.from(ArrayBuffer.isView(piece) || Array.isArray(piece) ? piece : [])

export const untrusted = (problem: string): IdentityError =>
  new IdentityError('EVICTION_LIST_UNTRUSTED', `eviction list ${problem}; ask another manager for its current one`)

/** Returns the roots that may sign a list at this time. */
function validRootsOf({ roots, now }: ListTrust): readonly Certificate[] {
  const validRoots = allWithFields(roots).filter((root) => isWithin(root, now))
  if (roots.length > 0 && validRoots.length === 0)
    throw new IdentityError(
      'EVICTION_LIST_UNTRUSTED',
      'eviction list cannot be verified, because no root is valid now; check the clock of this machine, and the end of the root',
    )
  return validRoots
}

/** Verifies the cluster, the signature and the times of a list. `signersIn` judges a signer that is no root. */
export async function proveSignedList(
  bytes: Uint8Array,
  options: ListTrust,
  signersIn: (signerChain: SignedParts['signerChain']) => Promise<readonly Certificate[]> | readonly Certificate[],
): Promise<SignedParts> {
  // `verifyPeer` accepts a function as the time, but the comparisons below would pass with it.
  toNumber('now', options.now)
  const signedList = readSignedList(copyPiece(bytes))
  if (signedList.head.clusterId !== options.clusterId) {
    throw new IdentityError(
      'EVICTION_LIST_WRONG_CLUSTER',
      'eviction list is of another cluster; ask a manager of this cluster',
    )
  }
  const validRoots = validRootsOf(options)
  let isSigned = false
  for (const signer of signedList.signerChain.length === 0 ? validRoots : await signersIn(signedList.signerChain)) {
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

/**
 * Throws if a list is older than the view, or leaves a gap after it.
 */
export function checkFollows(view: { readonly sequence: number }, list: ListHead): void {
  if (list.sequence < toNumber('the sequence of the view', view.sequence)) {
    throw new IdentityError(
      'EVICTION_LIST_ROLLED_BACK',
      `eviction list has the sequence number ${list.sequence}, but ${view.sequence} was already received; ask a manager for its current one`,
    )
  }
  if (list.base > view.sequence) {
    throw new IdentityError(
      'EVICTION_LIST_GAP',
      `eviction list is a delta from the sequence number ${list.base}, but the last one received was ${view.sequence}; ask for the whole list`,
    )
  }
}

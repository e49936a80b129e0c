// The bytes of a signed eviction list: a header, the signer's chain, the entries, and the signature. The reader gets
// untrusted input, so it bounds each length and accepts only one encoding. `signed-list.ts` verifies the signature.

import { concatBytes } from '@leastwise/base'
import { MAX_CERTIFICATE_BYTES } from '../../certificate/certificate.ts'
import { MAX_CHAIN_CERTIFICATES } from '../../certificate/chain.ts'
import { type ClusterId, parseClusterId } from '../../certificate/names/node-identity.ts'
import { IdentityError } from '../../errors.ts'
import type { SignatureAlgorithm } from '../../key-types.ts'
import type { Eviction } from '../eviction.ts'
import { MAX_EVICTIONS } from '../eviction.ts'
import {
  type Cursor,
  MAX_ENTRY_BYTES,
  malformed,
  pushNumber,
  readEviction,
  readNumber,
  skip,
} from '../eviction-codec.ts'
import { encodePartDigests, type PartDigests, readPartDigests } from './part-digests.ts'

/** The content of a signed eviction list, which managers send to every peer. */
export interface EvictionList {
  readonly clusterId: ClusterId
  /** The sequence number of the eviction book when the list was created. */
  readonly sequence: number
  /** 0 for a complete list. Otherwise the list is an update, and has only the evictions after this sequence number. */
  readonly base: number
  /** The time of signing in epoch milliseconds, in whole seconds. */
  readonly issuedAt: number
  /**
   * The time at which the list expires, in epoch milliseconds and whole seconds. After that, a peer may be missing
   * evictions.
   */
  readonly validUntil: number
  /** The evictions, sorted by their encoded bytes and without duplicates. */
  readonly evictions: readonly Eviction[]
}

/** The fields of an eviction list, except its entries. */
export type ListHead = Omit<EvictionList, 'evictions'>

/** A list whose signature is not verified yet. Everything except the entries is parsed. */
export interface SignedParts {
  readonly head: ListHead
  /**
   * The signer's certificate chain in DER, starting with the manager's certificate. It is empty if a root has signed.
   */
  readonly signerChain: readonly Uint8Array<ArrayBuffer>[]
  readonly algorithm: SignatureAlgorithm
  /** The bytes that the signature covers. */
  readonly signed: Uint8Array<ArrayBuffer>
  readonly signature: Uint8Array<ArrayBuffer>
  /** The encoded entries, for {@link readEntries}. For a list in several parts, the digests of the parts. */
  readonly content: Uint8Array | PartDigests
}

/**
 * The default lifetime of a signed eviction list, in milliseconds. It is one day, so that the managers can be down
 * overnight.
 */
// Limit: age of the list of evictions that a node has. Beyond it: `EVICTIONS_STALE`.
export const EVICTION_LIST_LIFETIME_MS = 86_400_000

/**
 * The maximum lifetime of an eviction list: seven days. It limits how long a disconnected peer can consider its
 * evictions current.
 */
export const MAX_EVICTION_LIST_LIFETIME_MS = 604_800_000

/** The maximum size of a signed eviction list. It allows a million certificate entries with their issuers. */
export const MAX_EVICTION_LIST_BYTES: number = MAX_EVICTIONS * MAX_ENTRY_BYTES + 64 * 1024

/**
 * The prefix of the signed bytes, for domain separation. No certificate, request or CRL begins with it. Its 64
 * characters are longer than the client random, with which the signed data of a TLS 1.2 handshake begins.
 */
const CONTEXT = /* @__PURE__ */ new TextEncoder().encode(
  'leastwise: evicted nodes and certificates of a cluster, form 1.\n',
)
const MAGIC: readonly number[] = [0x4c, 0x57, 0x45, 0x56]
/** The form of a list that contains its entries directly. */
const ENTIRE = 1
/** The form of a list that contains only the digests of its parts. The parts contain the entries. */
const IN_PARTS = 2
const SECOND_MS = 1000
const MAX_SIGNATURE_BYTES = 1024

// Never reorder this array, because lists store an index into it.
const ALGORITHMS: readonly SignatureAlgorithm[] = [
  'ecdsa-sha256',
  'ecdsa-sha384',
  'ecdsa-sha512',
  'ed25519',
  'rsa-sha256',
  'rsa-sha384',
  'rsa-sha512',
]

/**
 * Compares two byte strings by their first differing byte. If one is a prefix of the other, the shorter comes first.
 */
function byBytes(a: Uint8Array, b: Uint8Array): number {
  const commonLength = Math.min(a.length, b.length)
  for (let at = 0; at < commonLength; at += 1) {
    const difference = (a[at] ?? 0) - (b[at] ?? 0)
    if (difference !== 0) return difference
  }
  return a.length - b.length
}

const numberBytes = (value: number, length: number): Uint8Array => {
  const bytes: number[] = []
  pushNumber(bytes, value, length)
  return Uint8Array.from(bytes)
}

/**
 * Returns the body of a single-part list: its length, then the entries, sorted by their bytes and without duplicates.
 */
function entireBody(entries: readonly Uint8Array[]): readonly Uint8Array[] {
  const sortedEntries = [...entries].sort(byBytes)
  const uniqueEntries = sortedEntries.filter(
    (entry, at) => at === 0 || byBytes(sortedEntries[at - 1] ?? entry, entry) !== 0,
  )
  const totalBytes = uniqueEntries.reduce((sum, entry) => sum + entry.length, 0)
  return [numberBytes(totalBytes, 4), concatBytes(uniqueEntries)]
}

/**
 * Encodes an eviction list without its signature, in canonical form.
 *
 * @param content - The encoded entries, or the digests of the parts that contain them.
 */
export function encodeUnsigned(
  list: ListHead,
  content: readonly Uint8Array[] | PartDigests,
  signerChain: readonly Uint8Array[],
  algorithm: SignatureAlgorithm,
): Uint8Array<ArrayBuffer> {
  const inParts = 'digests' in content
  const head: number[] = [...MAGIC, inParts ? IN_PARTS : ENTIRE, list.clusterId.length]
  for (let at = 0; at < list.clusterId.length; at += 1) head.push(list.clusterId.charCodeAt(at))
  pushNumber(head, list.sequence, 6)
  pushNumber(head, list.base, 6)
  pushNumber(head, list.issuedAt / SECOND_MS, 5)
  pushNumber(head, list.validUntil / SECOND_MS, 5)
  head.push(signerChain.length)
  return concatBytes([
    Uint8Array.from(head),
    ...signerChain.flatMap((der) => [numberBytes(der.length, 3), der]),
    ...(inParts ? [encodePartDigests(content)] : entireBody(content)),
    Uint8Array.of(ALGORITHMS.indexOf(algorithm)),
  ])
}

/** Returns the bytes to sign: a fixed prefix, followed by the result of {@link encodeUnsigned}. */
export const signedBytes = (unsignedList: Uint8Array): Uint8Array<ArrayBuffer> => concatBytes([CONTEXT, unsignedList])

/** Appends the signature to an encoded eviction list, and returns the complete list. */
export const appendSignature = (unsignedList: Uint8Array, signature: Uint8Array): Uint8Array<ArrayBuffer> =>
  concatBytes([unsignedList, numberBytes(signature.length, 2), signature])

function readClusterId(cursor: Cursor): ClusterId {
  const length = readNumber(cursor, 1)
  const start = skip(cursor, length)
  try {
    return parseClusterId(String.fromCharCode(...cursor.bytes.subarray(start, cursor.at)))
  } catch {
    throw malformed('has no valid cluster id')
  }
}

function readForm(cursor: Cursor): number {
  for (const byte of MAGIC) if (readNumber(cursor, 1) !== byte) throw malformed('has an unsupported format')
  const form = readNumber(cursor, 1)
  if (form !== ENTIRE && form !== IN_PARTS) throw malformed('has an unsupported format')
  return form
}

function readHead(cursor: Cursor): ListHead {
  const clusterId = readClusterId(cursor)
  const sequence = readNumber(cursor, 6)
  const base = readNumber(cursor, 6)
  const issuedAt = readNumber(cursor, 5) * SECOND_MS
  const validUntil = readNumber(cursor, 5) * SECOND_MS
  if (base > sequence) throw malformed('has a base that is higher than its sequence number')
  if (validUntil < issuedAt || validUntil - issuedAt > MAX_EVICTION_LIST_LIFETIME_MS)
    throw malformed('has a validity period that is empty or too long')
  return { clusterId, sequence, base, issuedAt, validUntil }
}

function readChain(cursor: Cursor): readonly Uint8Array<ArrayBuffer>[] {
  const count = readNumber(cursor, 1)
  if (count > MAX_CHAIN_CERTIFICATES) throw malformed('has a signer chain that is too long')
  return Array.from({ length: count }, () => {
    const length = readNumber(cursor, 3)
    if (length > MAX_CERTIFICATE_BYTES) throw malformed('has a certificate that is too large')
    const start = skip(cursor, length)
    return new Uint8Array(cursor.bytes.subarray(start, cursor.at))
  })
}

function readEntire(cursor: Cursor): Uint8Array {
  const start = skip(cursor, readNumber(cursor, 4))
  return cursor.bytes.subarray(start, cursor.at)
}

/** Decodes the entries of a single-part eviction list. Call it only after the list's signature is verified. */
export function readEntries(bytes: Uint8Array): readonly Eviction[] {
  const cursor: Cursor = { bytes, at: 0 }
  const evictions: Eviction[] = []
  let previousEntry: Uint8Array | null = null
  while (cursor.at < bytes.length) {
    const start = cursor.at
    if (evictions.length === MAX_EVICTIONS) throw malformed('has too many entries')
    evictions.push(readEviction(cursor))
    const entry = bytes.subarray(start, cursor.at)
    if (previousEntry !== null && byBytes(previousEntry, entry) >= 0)
      throw malformed('has unsorted or duplicate entries')
    previousEntry = entry
  }
  return evictions
}

/**
 * Parses a signed eviction list, without verifying its signature or decoding its entries.
 *
 * @throws {@link IdentityError} `EVICTION_LIST_TOO_LARGE` beyond {@link MAX_EVICTION_LIST_BYTES},
 *   `EVICTION_LIST_MALFORMED`.
 */
export function readSignedList(bytes: Uint8Array): SignedParts {
  if (bytes.length > MAX_EVICTION_LIST_BYTES) {
    throw new IdentityError(
      'EVICTION_LIST_TOO_LARGE',
      `eviction list is larger than ${MAX_EVICTION_LIST_BYTES} bytes; ask another manager for its current one`,
    )
  }
  const cursor: Cursor = { bytes, at: 0 }
  const form = readForm(cursor)
  const head = readHead(cursor)
  const signerChain = readChain(cursor)
  const content = form === IN_PARTS ? readPartDigests(cursor) : readEntire(cursor)
  const algorithm = ALGORITHMS[readNumber(cursor, 1)]
  if (algorithm === undefined) throw malformed('names a signature algorithm that does not exist')
  const signedLength = cursor.at
  const signatureLength = readNumber(cursor, 2)
  if (signatureLength > MAX_SIGNATURE_BYTES) throw malformed('has a signature that is too long')
  const signatureAt = skip(cursor, signatureLength)
  if (cursor.at !== bytes.length) throw malformed('has trailing data after its signature')
  return {
    head,
    signerChain,
    algorithm,
    signed: signedBytes(bytes.subarray(0, signedLength)),
    signature: new Uint8Array(bytes.subarray(signatureAt, cursor.at)),
    content,
  }
}

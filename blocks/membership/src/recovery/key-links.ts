// At each renewal, a node's former key signs its next key. That signature is a key link. A CA that was restored from a
// backup knows only an old key of the node, and can follow the links from that key to the present one.

import { concatBytes, equalBytes, isVerified, toBytes } from '@leastwise/base'
import { signatureAlgorithmOf } from '@leastwise/identity/certificate/algorithms.ts'
import type { SignatureVerifier, Signer, VerificationKey } from '@leastwise/identity/ports.ts'

// Specification: key links
// - links: The links follow each other, the oldest first. A node keeps the last 16.
// - link: Two fields, each behind a length of two bytes: a former public key of the node as SubjectPublicKeyInfo, and
//   the signature by that key.
// - signed bytes: `leastwise key link v1: this key names the next key of its node.` and an LF. Then the cluster's id,
//   the node's id and the next public key, each behind a length of two bytes. The next key is that of the next link, or
//   that of the node's certificate.

/** The maximum number of key links that a node keeps. */
// Limit: renewals since a backup, after which a node returns by itself. Beyond it: it waits for `node approve`.
const MAX_KEY_LINKS = 16

/** The node that a series of key links belongs to. */
interface LinkOwner {
  readonly clusterId: string
  readonly nodeId: string
}

interface KeyLink {
  readonly formerKey: Uint8Array
  readonly signature: Uint8Array
}

const utf8 = new TextEncoder()

// A prefix of 64 bytes for domain separation, as for a recovery statement.
const CONTEXT = utf8.encode('leastwise key link v1: this key names the next key of its node.\n')

const withLengths = (fields: readonly Uint8Array[]): readonly Uint8Array[] =>
  fields.flatMap((field) => [Uint8Array.of(field.length >>> 8, field.length & 0xff), field])

const signedBytes = ({ clusterId, nodeId }: LinkOwner, nextKey: Uint8Array): Uint8Array =>
  concatBytes([CONTEXT, ...withLengths([utf8.encode(clusterId), utf8.encode(nodeId), nextKey])])

const encodeKeyLinks = (links: readonly KeyLink[]): Uint8Array<ArrayBuffer> =>
  concatBytes(links.flatMap(({ formerKey, signature }) => withLengths([formerKey, signature])))

/** Returns no link for malformed bytes, because a node without links is safe. */
function readKeyLinks(bytes: Uint8Array): readonly KeyLink[] {
  const links: KeyLink[] = []
  let at = 0
  const readField = (): Uint8Array => {
    const start = at + 2
    at = start + (bytes[at] ?? 0) * 256 + (bytes[at + 1] ?? 0)
    return bytes.subarray(start, at)
  }
  while (at < bytes.length && links.length < MAX_KEY_LINKS)
    links.push({ formerKey: readField(), signature: readField() })
  return at === bytes.length ? links : []
}

/**
 * Lets the former key of a node sign its next key, and returns the node's key links with that link at the end. Call it
 * after each renewal. With the links, {@link proveRecovery} accepts a node whose renewals the manager has lost.
 *
 * @param links - The result of the previous call, or no bytes.
 */
export async function addKeyLink(
  links: Uint8Array,
  renewal: LinkOwner & { readonly former: Signer; readonly nextKey: Uint8Array },
): Promise<Uint8Array<ArrayBuffer>> {
  const { former, nextKey } = renewal
  const newLink = { formerKey: former.publicKey, signature: await former.sign(signedBytes(renewal, nextKey)) }
  return encodeKeyLinks([...readKeyLinks(links), newLink].slice(-MAX_KEY_LINKS))
}

/** Returns only the newest link. It is enough for a CA that has lost no renewal. */
export const lastKeyLinkOf = (links: Uint8Array): Uint8Array => encodeKeyLinks(readKeyLinks(links).slice(-1))

/** Whether key links name this public key as a former key of their node. No signature is verified. */
export const hasKeyLink = (links: Uint8Array, formerKey: Uint8Array): boolean =>
  readKeyLinks(links).some((link) => equalBytes(link.formerKey, formerKey))

/** Whether key links name this public key before the key that has signed the last link. No signature is verified. */
export const hasOlderKeyLink = (links: Uint8Array, formerKey: Uint8Array): boolean =>
  readKeyLinks(links)
    .slice(0, -1)
    .some((link) => equalBytes(link.formerKey, formerKey))

/** Whether the key `to` is the key `from`, or valid links lead from `from` to it. All keys have the type of `from`. */
export async function isLinked(
  links: Uint8Array,
  path: LinkOwner & { readonly from: VerificationKey; readonly to: VerificationKey },
  verifier: SignatureVerifier,
): Promise<boolean> {
  const { from, to } = path
  if (from.keyType !== to.keyType) return false
  // Anything but bytes could equal the recorded key here, and be another key for the verifier.
  if (equalBytes(from.publicKey, toBytes('publicKey', to.publicKey))) return true
  const allLinks = readKeyLinks(toBytes('keyLinks', links))
  const firstIndex = allLinks.findIndex(({ formerKey }) => equalBytes(formerKey, from.publicKey))
  if (firstIndex < 0) return false
  const linksToVerify = allLinks.slice(firstIndex)
  for (const [at, { formerKey, signature }] of linksToVerify.entries()) {
    const signed = signedBytes(path, linksToVerify[at + 1]?.formerKey ?? to.publicKey)
    const key = { keyType: from.keyType, publicKey: formerKey }
    if (!isVerified(await verifier.verify(key, signatureAlgorithmOf(key.keyType), signed, signature))) return false
  }
  return true
}

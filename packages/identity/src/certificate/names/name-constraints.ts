import { ascend, type DerReader, descend, enter, peekTag, readContent } from '../../der/reader.ts'
import { explicit, SEQUENCE } from '../../der/tags.ts'
import { DIRECTORY_NAME, DNS_NAME, EMAIL, IP_ADDRESS, URI } from './alt-names.ts'
import { isDnsName, isMailbox } from './certified-names.ts'
import { type DistinguishedName, formatText, readName, skipText } from './name.ts'

/** One entry of a CA's name constraints, which matches a set of names (RFC 5280 section 4.2.1.10). */
export type NameSubtree =
  /** Matches this DNS name and its subdomains. */
  | { readonly kind: 'dns'; readonly value: string }
  /**
   * Matches one e-mail address, or all addresses at one host. With a leading dot, it matches all addresses at
   * subdomains.
   */
  | { readonly kind: 'email'; readonly value: string }
  /** Matches URIs with this host. With a leading dot, it matches URIs whose host is a subdomain. */
  | { readonly kind: 'uri'; readonly value: string }
  /** Matches an IP network. `address` and `mask` have 4 or 16 bytes each, and the mask is a network prefix. */
  | { readonly kind: 'ip'; readonly address: Uint8Array<ArrayBuffer>; readonly mask: Uint8Array<ArrayBuffer> }
  /** Matches the distinguished names that begin with these attributes. */
  | { readonly kind: 'directory'; readonly value: DistinguishedName }

/**
 * The restrictions of a CA on the names in the certificates below it. A name must match no `excluded` subtree. If
 * `permitted` has subtrees of the name's kind, the name must match one of them.
 */
export interface NameConstraints {
  readonly permitted: readonly NameSubtree[]
  readonly excluded: readonly NameSubtree[]
}

/** The limit bounds the cost of comparing each name with each subtree. A cluster's CA needs far fewer. */
export const MAX_NAME_SUBTREES = 64

const PERMITTED = explicit(0)
const EXCLUDED = explicit(1)

/**
 * Reads the extension, and leaves the reader at its end. Returns `null` if the constraints cannot be applied: they are
 * malformed, empty or too many, or have an unknown kind of name.
 */
export function readNameConstraints(reader: DerReader): NameConstraints | null {
  const { end } = reader
  try {
    const outer = descend(reader, SEQUENCE)
    const permitted = peekTag(reader) === PERMITTED ? readSubtrees(reader, PERMITTED) : []
    const excluded = peekTag(reader) === EXCLUDED ? readSubtrees(reader, EXCLUDED) : []
    ascend(reader, outer)
    const count = permitted === null || excluded === null ? 0 : permitted.length + excluded.length
    if (permitted !== null && excluded !== null && count > 0 && count <= MAX_NAME_SUBTREES && reader.at === end)
      return { permitted, excluded }
  } catch {
    // Unreadable constraints cannot be applied. The result `null` tells the verifier so.
  }
  reader.end = end
  reader.at = end
  return null
}

function readSubtrees(reader: DerReader, tag: number): readonly NameSubtree[] | null {
  const list = enter(reader, tag)
  const subtrees: NameSubtree[] = []
  do {
    // A subtree must have only its base. RFC 5280 section 4.2.1.10 forbids a maximum, and a minimum other than zero.
    // DER omits a minimum of zero.
    const entry = enter(list, SEQUENCE)
    const subtree = readBase(entry)
    if (subtree === null || entry.at !== entry.end) return null
    subtrees.push(subtree)
  } while (list.at < list.end)
  return subtrees
}

function readBase(reader: DerReader): NameSubtree | null {
  const tag = peekTag(reader)
  if (tag === DIRECTORY_NAME) return { kind: 'directory', value: readName(enter(reader, tag)) }
  if (tag === IP_ADDRESS) return networkOf(readContent(reader, tag))
  if (tag !== DNS_NAME && tag !== EMAIL && tag !== URI) return null
  const start = skipText(reader, tag)
  const value = formatText(reader.bytes, start, reader.at)
  if (tag === DNS_NAME) return isDnsName(value) ? { kind: 'dns', value } : null
  const host = value.startsWith('.') ? value.slice(1) : value
  if (tag === URI) return isDnsName(host) ? { kind: 'uri', value } : null
  return isDnsName(host) || isMailbox(value) ? { kind: 'email', value } : null
}

function networkOf(content: Uint8Array<ArrayBuffer>): NameSubtree | null {
  const size = content.length / 2
  if (size !== 4 && size !== 16) return null
  const address = content.subarray(0, size)
  const mask = content.subarray(size)
  // The mask must be a prefix: ones, and then only zeros.
  let ended = false
  for (const byte of mask) {
    if (ended ? byte !== 0 : (byte | (byte - 1)) !== 0xff && byte !== 0) return null
    ended ||= byte !== 0xff
  }
  return { kind: 'ip', address, mask }
}

import { TrustError } from '../errors.ts'
import { MAX_ROOT_BYTES, MAX_ROOT_STEPS } from '../limits.ts'
import type { Dialect, Root, Signers } from '../metadata.ts'
import type { MetadataSource } from '../ports.ts'
import { isSignedBy } from './quorum.ts'

/** A parsed root, with the bytes of its file. */
export interface KnownRoot {
  readonly root: Root
  readonly bytes: Uint8Array
}

/**
 * Parses a root, and verifies that enough of its own keys have signed it.
 *
 * @throws {@link TrustError} `METADATA_MALFORMED`, `METADATA_TOO_LARGE` or `METADATA_UNSIGNED`
 */
export function readPinnedRoot(bytes: Uint8Array, dialect: Dialect): KnownRoot {
  if (bytes.length > MAX_ROOT_BYTES)
    throw new TrustError('METADATA_TOO_LARGE', `root has over ${MAX_ROOT_BYTES} bytes; give the right file`)
  const root = dialect.readRoot(bytes)
  if (!isSignedBy(root, root.roles.root))
    throw new TrustError('METADATA_UNSIGNED', 'root is not signed by enough of its own keys; get it again')
  return { root, bytes: new Uint8Array(bytes) }
}

/**
 * Fetches and yields each newer root, version by version. Each must be signed by enough of its own keys, and by enough
 * keys of the previous root.
 */
export async function* walkRoots(
  from: Root,
  { dialect, source }: { readonly dialect: Dialect; readonly source: MetadataSource },
): AsyncGenerator<KnownRoot, void, void> {
  let last = from
  for (let step = 0; step < MAX_ROOT_STEPS; step += 1) {
    const bytes = await source.fetch(dialect.fileName('root', last.version + 1), MAX_ROOT_BYTES)
    if (bytes === null) return
    const next = readPinnedRoot(bytes, dialect)
    if (!isSignedBy(next.root, last.roles.root))
      throw new TrustError('METADATA_UNSIGNED', 'new root is not signed by enough keys of the root before it')
    if (next.root.version !== last.version + 1)
      throw new TrustError('METADATA_MIXED', 'new root has another version than its file name says')
    yield next
    last = next.root
  }
}

/** Whether a key of `before` is missing in `after`. */
export function hasLostKey(before: Signers, after: Signers): boolean {
  const kept = new Set([...after.keys.values()].map(({ fingerprint }) => fingerprint))
  return [...before.keys.values()].some(({ fingerprint }) => !kept.has(fingerprint))
}

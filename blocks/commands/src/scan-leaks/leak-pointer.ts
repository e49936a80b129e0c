// Git LFS stores a small pointer in place of a large file. The search for leaked tokens must follow it to the real
// content.

/** Git LFS also accepts the two versions of its first releases, other line ends, and empty lines. */
const VERSION = /^\s*version (?:https:\/\/(?:git-lfs|hawser)\.github\.com\/spec\/v1|http:\/\/git-media\.io\/v\/2)\r?\n/
const OBJECT_ID = /^oid sha256:([0-9a-f]{64})\r?\n/m
/** Git LFS does not treat a longer file as a pointer. */
export const MAX_POINTER_BYTES = 1024

/** Returns the object id if the content is a pointer file of Git LFS, and `null` otherwise. */
export function pointedAt(content: Buffer): string | null {
  if (content.length >= MAX_POINTER_BYTES) return null
  const text = content.toString('latin1')
  return VERSION.test(text) ? (OBJECT_ID.exec(text)?.[1] ?? null) : null
}

// Git LFS stores a small pointer in place of a large file. The search for leaked tokens must follow it to the real
// content.

const POINTER =
  /^version https:\/\/git-lfs\.github\.com\/spec\/v1\n(?:[a-z0-9.-]+ [^\n]*\n)*?oid sha256:([0-9a-f]{64})\n/
/** Git LFS does not treat a longer file as a pointer. */
export const MAX_POINTER_BYTES = 1024

/** Returns the object id if the content is a pointer file of Git LFS, and `null` otherwise. */
export const pointedAt = (content: Buffer): string | null =>
  // 0x76 is the `v` of `version`. That check saves the decoding of most other files.
  content.length < MAX_POINTER_BYTES && content[0] === 0x76
    ? (POINTER.exec(content.toString('latin1'))?.[1] ?? null)
    : null

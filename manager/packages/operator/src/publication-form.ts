import { gunzipSync, gzipSync } from 'node:zlib'
import { ClusterError } from '@leastwise/contract'

/** The files of the operators' signed metadata, by their names in the folder `public`. */
export type PublicationFiles = ReadonlyMap<string, Uint8Array>

/** Matches the file names of published metadata. Nodes must not get any other file. */
export const METADATA_FILE_NAME_PATTERN = /^[\w.!~*'()%-]+\.json$/

/** With this size, a publication fits into one request, and into one log entry in etcd. */
// Limit: publication in the log of the managers, in gzip and Base64. Beyond it: `INPUT_TOO_LARGE`.
const MAX_STORED_PUBLICATION_BYTES: number = 768 * 1024

/** A copy of `public` has the files of two publications, and a role's file may have 16 MiB. */
const MAX_EXPANDED_BYTES = 64 * 1024 * 1024

/** Encodes files as a JSON object of texts by name, in gzip and Base64. */
export function encodePublication(files: PublicationFiles): string {
  const texts = [...files].map(([name, bytes]) => [name, Buffer.from(bytes).toString()] as const)
  return gzipSync(JSON.stringify(Object.fromEntries(texts))).toString('base64')
}

/** Decodes a result of {@link encodePublication}. Returns null for anything else. */
export function decodePublication(publication: string): PublicationFiles | null {
  try {
    const json = gunzipSync(Buffer.from(publication, 'base64'), { maxOutputLength: MAX_EXPANDED_BYTES })
    const files = new Map<string, Uint8Array>()
    for (const [name, text] of Object.entries(JSON.parse(json.toString()) as Record<string, unknown>)) {
      if (!METADATA_FILE_NAME_PATTERN.test(name) || typeof text !== 'string') return null
      files.set(name, new TextEncoder().encode(text))
    }
    return files.has('root.json') && files.has('timestamp.json') ? files : null
  } catch {
    return null
  }
}

/** @throws ClusterError `INPUT_TOO_LARGE` or `USAGE` unless the log can take the publication. */
export function checkPublication(publication: string): void {
  if (publication.length > MAX_STORED_PUBLICATION_BYTES)
    throw new ClusterError(
      'INPUT_TOO_LARGE',
      `the log takes a publication of at most ${MAX_STORED_PUBLICATION_BYTES} bytes; serve it with --trust-public or --trust-source`,
    )
  if (!/^[A-Za-z0-9+/]+={0,2}$/.test(publication) || decodePublication(publication) === null)
    throw new ClusterError('USAGE', 'this is not a publication; send one with trust renew')
}

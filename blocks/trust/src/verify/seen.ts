import { TrustError } from '../errors.ts'
import { countIn, objectIn, textIn } from '../json/fields.ts'
import { readObject } from '../json/read-json.ts'

/** The state that a node stores about a repository, to detect rollbacks and to work without the source. */
export interface Seen {
  /** The file of the newest verified root. */
  readonly root: Uint8Array
  /** The newest version of each role's file. */
  readonly versions: ReadonlyMap<string, number>
  /** The time of the last successful refresh, in epoch milliseconds. It is 0 before the first one. */
  readonly time: number
  /** The metadata files of the last successful refresh, by role. */
  readonly files: ReadonlyMap<string, Uint8Array>
}

const FORMAT = 1

/** Encodes the state as JSON, which {@link decodeSeen} reads. */
export function encodeSeen({ root, versions, time, files }: Seen): Uint8Array<ArrayBuffer> {
  const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
  const texts = [...files].map(([role, bytes]) => [role, decoder.decode(bytes)] as const)
  const content = {
    format: FORMAT,
    time,
    versions: Object.fromEntries(versions),
    root: decoder.decode(root),
    files: Object.fromEntries(texts),
  }
  return new TextEncoder().encode(JSON.stringify(content))
}

/**
 * Decodes a result of {@link encodeSeen}.
 *
 * @throws {@link TrustError} `STATE_DAMAGED` for other bytes.
 */
export function decodeSeen(bytes: Uint8Array): Seen {
  try {
    const { members } = readObject(bytes)
    if (members.get('format') !== FORMAT) throw new TypeError('another format')
    const [versions, files] = [objectIn(members, 'versions'), objectIn(members, 'files')]
    const encoder = new TextEncoder()
    return {
      root: encoder.encode(textIn(members, 'root')),
      time: countIn(members, 'time', 0),
      versions: new Map([...versions.keys()].map((role) => [role, countIn(versions, role, 1)])),
      files: new Map([...files.keys()].map((role) => [role, encoder.encode(textIn(files, role))])),
    }
  } catch (error) {
    const message = 'what was seen of the repository cannot be read; restore it, or pin the root again by hand'
    throw new TrustError('STATE_DAMAGED', message, { cause: error })
  }
}

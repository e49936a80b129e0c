import { TrustError } from '../errors.ts'
import { isObject, listIn, objectIn, textIn } from '../json/fields.ts'
import type { JsonObject } from '../json/json.ts'
import { readObject } from '../json/read-json.ts'
import { MAX_ROLE_KEYS } from '../limits.ts'
import type { Metadata } from '../metadata.ts'

/** The signed part of a metadata file, and its signatures. */
export interface SignedFile extends Pick<Metadata, 'signed' | 'signatures'> {
  readonly body: JsonObject
}

/**
 * Parses a metadata file of the form `{ signatures, signed }`. It does not verify the signatures.
 *
 * @param type - The required value of `_type`.
 * @param bytesOf - Returns the bytes of a signature, or `null` to ignore that signature.
 */
export function readSignedFile(
  bytes: Uint8Array,
  type: string,
  bytesOf: (signature: JsonObject) => Uint8Array | null,
): SignedFile {
  const file = readObject(bytes)
  const body = objectIn(file.members, 'signed')
  if (textIn(body, '_type') !== type)
    throw new TrustError('METADATA_MALFORMED', `metadata is not of the type "${type}"; another file lies in its place`)
  const signatures = listIn(file.members, 'signatures').flatMap((signature) => {
    const found = isObject(signature) ? bytesOf(signature) : null
    return found === null || !isObject(signature) ? [] : [{ keyId: textIn(signature, 'keyid'), bytes: found }]
  })
  if (new Set(signatures.map(({ keyId }) => keyId)).size !== signatures.length || signatures.length > MAX_ROLE_KEYS)
    throw new TrustError('METADATA_MALFORMED', `metadata has two signatures of one key, or over ${MAX_ROLE_KEYS}`)
  return { body, signatures, signed: file.bytesOf('signed') ?? new Uint8Array(0) }
}

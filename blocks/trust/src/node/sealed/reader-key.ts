// Formats and parses a reader key. With the parsed key, a node verifies and decrypts the sealed secrets of its zone.
//
// Each value is encrypted with age for the key of its zone. The signed metadata has a copy of that zone key for each
// reader, encrypted for the reader's key. In age, an identity is a private key, and a recipient is a public key.

import { decodeText, formatHex } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { TrustError } from '../../errors.ts'
import { findSecret, findZone, type ZoneKeyCopy } from '../../sealed/sealed-targets.ts'
import { checkInstant, type Repository } from '../../verify/repository.ts'
import { decrypt, decryptIdentity, parseIdentity } from './age.ts'

/** The key with which a node decrypts the sealed secrets of one zone. Servers cannot read those secrets. */
export interface ReaderKey {
  readonly zone: string
  /** The SHA-256 (hex) of the operators' `root.json`. Pass it to `createTrust`. */
  readonly root: string
  /**
   * Checks that the operators list this key as a reader of its zone. Expired metadata is enough for this check.
   *
   * @throws {@link TrustError} `READER_KEY_INVALID`
   */
  readonly check: (repository: Repository) => void
  /**
   * Checks that the operators have signed this file as a valid value of the secret `name`. Returns a function that
   * decrypts the file. Take `name` from signed work or from your own program, never from the sender of the file.
   *
   * @throws {@link TrustError} `SEALED_VALUE_REFUSED`, `READER_KEY_INVALID`, `METADATA_EXPIRED` or `CLOCK_SET_BACK`
   */
  readonly verify: (repository: Repository, name: string, file: Uint8Array, now: number) => () => Promise<Uint8Array>
}

// Limit: reader key. Beyond it: `READER_KEY_INVALID`.
const MAX_READER_KEY_BYTES = 16 * 1024

/** Formats a reader key as an age identity file, with two comments that name its zone and its root. */
export const formatReaderKey = (zone: string, root: string, identity: string): string =>
  `# Leastwise reader key. Keep it secret, and away from managers.\n# zone: ${zone}\n# root: ${root}\n${identity}\n`

const invalid = (problem: string): TrustError =>
  new TrustError(
    'READER_KEY_INVALID',
    `the reader key ${problem}; give the whole key, with its comment lines, in UTF-8`,
  )

/** Finds one part of a key. The line breaks may have become spaces, or `\n` in two characters. */
function findPart(text: string, pattern: RegExp, part: string): string {
  const [found, ...others] = new Set([...text.matchAll(pattern)].map(([, value = '']) => value))
  if (found === undefined) throw invalid(`has no ${part}`)
  if (others.length > 0) throw invalid(`has more than one ${part}`)
  return found
}

/**
 * Parses a reader key, as a publisher's `addReader` returns it. Bytes must be UTF-8.
 *
 * @throws {@link TrustError} `READER_KEY_INVALID`
 */
export async function openReaderKey(file: string | Uint8Array): Promise<ReaderKey> {
  if (file.length > MAX_READER_KEY_BYTES) throw invalid('is too large')
  const text = decodeText(file)
  const identity = findPart(text, /(AGE-SECRET-KEY-1[0-9A-Z]*)/gi, 'line AGE-SECRET-KEY-1').toUpperCase()
  const zone = findPart(text, /#\s*zone:[ \t]*([a-z][0-9a-z-]{0,39})/gi, 'line with its zone').toLowerCase()
  const root = findPart(text, /#\s*root:[ \t]*([0-9a-f]{64})\b/gi, 'line with its root').toLowerCase()
  const key = await parseIdentity(identity)
  if (key === null) throw invalid('is damaged')
  /** The last decrypted zone key, with the encrypted copy from which it came. */
  let zoneKey: { readonly copy: string; readonly identity: Promise<string> } | null = null

  const findOwnCopy = ({ targets }: Repository): ZoneKeyCopy => {
    const readers = findZone(targets.metadata, zone)?.readers.values() ?? []
    const copy = [...readers].find(({ recipient }) => recipient === key.recipient)
    if (copy !== undefined) return copy
    throw new TrustError(
      'READER_KEY_INVALID',
      `the signed metadata does not list this reader key for the zone ${zone}; it was removed, it belongs to other operators, or the source has older metadata`,
    )
  }
  return {
    zone,
    root,
    check: (repository) => {
      findOwnCopy(repository)
    },
    verify: (repository, name, file, now) => {
      checkInstant(repository, now)
      // `copy` is the zone key, encrypted for this reader.
      const { key: copy } = findOwnCopy(repository)
      const secret = findSecret(repository.targets.metadata, zone, name)
      if (secret === null)
        throw new TrustError(
          'SEALED_VALUE_REFUSED',
          `the signed metadata has no sealed secret of this name for the zone ${zone}; seal it, and publish the metadata`,
        )
      // `sealedFor` marks a value that could not be sealed again when the zone got a new key.
      if (secret.sealedFor !== undefined)
        throw new TrustError('SEALED_VALUE_REFUSED', 'the value is sealed for a former zone key; seal it again')
      // The copy keeps the caller from changing the file between the check and the decryption.
      const checked = Uint8Array.from(file)
      const sha256 = formatHex(systemDigest.sha256(checked))
      // During a rotation, the `next` value is valid beside the current one.
      if (sha256 !== secret.current.sha256 && sha256 !== secret.next?.sha256)
        throw new TrustError(
          'SEALED_VALUE_REFUSED',
          'the value is not the one that the operators have signed; publish the newest metadata, and send the newest sealed file to the server',
        )
      return async () => {
        if (zoneKey?.copy !== copy) zoneKey = { copy, identity: decryptIdentity(identity, copy) }
        return await decrypt(await zoneKey.identity, checked)
      }
    },
  }
}

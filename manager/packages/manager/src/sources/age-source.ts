import { errorCodeOf, validateOptions } from '@leastwise/contract'
import { ageWrapper } from '@leastwise/log/backup/age.ts'
import { MAX_SECRET_BYTES } from '@leastwise/secrets/limits.ts'
import { Secret } from '@leastwise/secrets/secret.ts'
import { readCredentialFile } from './credential-file.ts'
import { locateFile, readFilesConsistently } from './files-at-once.ts'
import { createGroupedSource } from './grouped-source.ts'
import type { ReadingSource } from './secret-source.ts'
import { sourceFailedError } from './source-failed.ts'

/** Options of {@link ageSource}. */
export interface AgeSourceOptions {
  readonly directory: string
  /** The path of a key file from `age-keygen`. The file is read again for each request. */
  readonly identityFile: string
}

/** The size limit for an encrypted file: the largest value, plus the header and the ASCII encoding of `age`. */
const MAX_AGE_ENCRYPTED_FILE_BYTES: number = 2 * MAX_SECRET_BYTES

const AGE_ARMOR_PATTERN =
  /^\s*-----BEGIN AGE ENCRYPTED FILE-----\s*([A-Za-z0-9+/=\s]+?)\s*-----END AGE ENCRYPTED FILE-----\s*$/

/** Decodes the output of `age --armor`. A binary file is returned unchanged. */
function decodeArmor(file: Uint8Array): Uint8Array {
  const body = AGE_ARMOR_PATTERN.exec(Buffer.from(file).toString('latin1'))?.[1]
  return body === undefined ? file : Uint8Array.from(Buffer.from(body, 'base64'))
}

function parseIdentities(text: string): readonly string[] {
  const identities = text.match(/AGE-SECRET-KEY-[0-9A-Z-]+/g)
  if (identities === null) throw sourceFailedError('the identity file has no AGE-SECRET-KEY; make one with age-keygen')
  return identities
}

async function decryptAgeFile(file: Secret, identities: readonly string[]): Promise<Error | Secret> {
  try {
    const value = await ageWrapper({ identities }).unwrap(file.expose(decodeArmor))
    if (value !== null) return new Secret(value)
    return sourceFailedError(
      'a file of the source is damaged or does not open with these identities; encrypt it for one of them',
    )
  } catch (error) {
    return errorCodeOf(error) === 'KEEPER_UNREACHABLE'
      ? sourceFailedError('the package age-encryption cannot be loaded; run npm install age-encryption@0.4', error)
      : sourceFailedError('the identity file has a damaged AGE-SECRET-KEY; copy it as age-keygen wrote it')
  }
}

/**
 * Reads files that `age` has encrypted. A path names a file in the directory, such as `db.age`.
 *
 * @throws TypeError for an option that does not exist.
 */
export function ageSource(options: AgeSourceOptions): ReadingSource {
  const { directory, identityFile } = validateOptions('ageSource', options, {
    directory: 'the path of a directory',
    identityFile: 'a string',
  })
  const readGroup = async (paths: readonly string[], signal: AbortSignal): Promise<readonly (Error | Secret)[]> => {
    const files = await readFilesConsistently(directory, paths, { maxBytes: MAX_AGE_ENCRYPTED_FILE_BYTES, signal })
    if (files.every((file) => file instanceof Error)) return files
    const identities = parseIdentities(await readCredentialFile(identityFile, 'the identity file of the source'))
    const results: (Error | Secret)[] = []
    for (const file of files) results.push(file instanceof Error ? file : await decryptAgeFile(file, identities))
    return results
  }
  return { ...createGroupedSource(() => '', readGroup), locate: async (path) => await locateFile(directory, path) }
}

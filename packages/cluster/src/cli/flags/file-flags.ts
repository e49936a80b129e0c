import { type PemFileKind, pemInFile } from '@leastwise/identity'
import { privateKeyIn } from '../../system/private-key.ts'
import { bytesAt, secretBytesAt, secretLineAt } from '../../system/read-file.ts'
import { type Given, textOf } from './command.ts'

const nameOf = (option: string): string => `the file that --${option} names`

/**
 * Reads the file that an option names. Returns null if the option was not given.
 *
 * @throws ClusterError `USAGE` if it cannot be read or is too large.
 */
export function namedBytes(given: Given, option: string): Uint8Array | null {
  const path = textOf(given, option)
  return path === undefined ? null : bytesAt(path, nameOf(option))
}

function secretBytesOf(given: Given, option: string): Uint8Array | null {
  const path = textOf(given, option)
  return path === undefined ? null : secretBytesAt(path, nameOf(option), given.warnOfOpenFile)
}

/**
 * Reads the one line of the file that an option names, such as a PIN or a key in hex. Returns null when the option was
 * not given.
 *
 * @throws ClusterError `USAGE` if it cannot be read, is too large, or every user of the machine can read it.
 */
export function namedSecretLine(given: Given, option: string): string | null {
  const path = textOf(given, option)
  return path === undefined ? null : secretLineAt(path, nameOf(option), given.warnOfOpenFile)
}

/**
 * Reads certificates or a certificate request, as PEM, from the file that an option names. Returns null if the option
 * was not given.
 *
 * @throws ClusterError `USAGE` if it cannot be read or is too large; IdentityError if it holds nothing of that kind.
 */
export function namedPem(given: Given, option: string, kind: Exclude<PemFileKind, 'private key'>): string | null {
  const bytes = namedBytes(given, option)
  return bytes === null ? null : pemInFile(kind, bytes, nameOf(option))
}

/** Like {@link privateKeyIn}, for the file that an option names. Returns null if the option was not given. */
export function namedPrivateKey(given: Given, option: string): Uint8Array<ArrayBuffer> | null {
  const bytes = secretBytesOf(given, option)
  return bytes === null ? null : privateKeyIn(bytes, nameOf(option))
}

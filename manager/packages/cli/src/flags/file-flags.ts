import { parsePrivateKeyFile } from '@leastwise/contract'
import { readLimitedFile, readSecretFile, readSecretLine } from '@leastwise/contract/read-file'
import { type PemFileKind, pemInFile } from '@leastwise/identity/certificate/pem-file.ts'
import { type ParsedArguments, readStringOption } from './command.ts'

const describeOptionFile = (option: string): string => `the file that --${option} names`

/**
 * Reads the file that an option names. Returns null if the option was not given.
 *
 * @throws ClusterError `USAGE` if it cannot be read or is too large.
 */
export function readOptionFile(given: ParsedArguments, option: string): Uint8Array | null {
  const path = readStringOption(given, option)
  return path === undefined ? null : readLimitedFile(path, describeOptionFile(option))
}

function readSecretOptionFile(given: ParsedArguments, option: string): Uint8Array | null {
  const path = readStringOption(given, option)
  return path === undefined ? null : readSecretFile(path, describeOptionFile(option))
}

/**
 * Reads the one line of the file that an option names, such as a PIN or a key in hex. Returns null when the option was
 * not given.
 *
 * @throws ClusterError `USAGE` if the file cannot be read, is too large, or is readable by every user of the machine.
 */
export function readOneLineSecretFileOption(given: ParsedArguments, option: string): string | null {
  const path = readStringOption(given, option)
  return path === undefined ? null : readSecretLine(path, describeOptionFile(option))
}

/**
 * Reads certificates or a certificate request, as PEM, from the file that an option names. Returns null if the option
 * was not given.
 *
 * @throws ClusterError `USAGE` if the file cannot be read or is too large; IdentityError if the file lacks the expected
 * PEM block.
 */
export function readPemOption(
  given: ParsedArguments,
  option: string,
  kind: Exclude<PemFileKind, 'private key'>,
): string | null {
  const bytes = readOptionFile(given, option)
  return bytes === null ? null : pemInFile(kind, bytes, describeOptionFile(option))
}

/** Like {@link parsePrivateKeyFile}, for the file that an option names. Returns null if the option was not given. */
export function readPrivateKeyOption(given: ParsedArguments, option: string): Uint8Array<ArrayBuffer> | null {
  const bytes = readSecretOptionFile(given, option)
  return bytes === null ? null : parsePrivateKeyFile(bytes, describeOptionFile(option))
}

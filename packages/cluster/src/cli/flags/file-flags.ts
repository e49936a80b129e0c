import { readFileSync, realpathSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { type PemFileKind, pemInFile } from '@leastwise/identity'
import { ClusterError, codeOf } from '../../errors.ts'
import { privateKeyIn } from '../../system/private-key.ts'
import { decodeText } from '../../system/typed-text.ts'
import { type Given, textOf } from './command.ts'

/** PEM files and keys are far smaller. */
const MAX_FILE_BYTES = 64 * 1024

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'does not exist',
  EACCES: 'may not be read by this user',
  EISDIR: 'is a directory',
}

/** Why the system did not let a file be read. */
export const unreadable = (cause: unknown): string => REASONS[codeOf(cause) ?? ''] ?? 'cannot be read'

const nameOf = (option: string): string => `the file that --${option} names`

/**
 * What is in the file that an option names; null when the option was not given.
 *
 * @throws ClusterError `USAGE` if it cannot be read or is too large.
 */
export function namedBytes(given: Given, option: string): Uint8Array | null {
  const path = textOf(given, option)
  return path === undefined ? null : bytesAt(path, nameOf(option))
}

/** As {@link namedBytes}, for a file that no option names. @param name - What it is called in messages. */
export function bytesAt(path: string, name: string, maxBytes: number = MAX_FILE_BYTES): Uint8Array {
  let bytes: Uint8Array
  try {
    bytes = readFileSync(path)
  } catch (cause) {
    throw new ClusterError('USAGE', `${name} ${unreadable(cause)}; name another one`, { cause })
  }
  if (bytes.length > maxBytes) throw new ClusterError('USAGE', `${name} is too large; name the right one`)
  return bytes
}

const OTHERS_READ_OR_WRITE = 0o006
const OTHERS_PASS = 0o001

/** Whether users beside its owner and group get at a file: by its own mode, and by those of all directories above it. */
function isOpenToOthers(path: string): boolean {
  // Where there are no such users, as on Windows, modes say nothing.
  if (process.getuid === undefined) return false
  const file = realpathSync(path)
  const stat = statSync(file)
  if (!stat.isFile() || (stat.mode & OTHERS_READ_OR_WRITE) === 0) return false
  for (let at = dirname(file); ; at = dirname(at)) {
    if ((statSync(at).mode & OTHERS_PASS) === 0) return false
    if (at === dirname(at)) return true
  }
}

/** As {@link bytesAt}, for a secret. A file that every user of the machine can read or change is refused, unless `warn` is given. */
export function secretBytesAt(path: string, name: string, warn?: Given['warnOfOpenFile']): Uint8Array {
  const content = bytesAt(path, name)
  if (!isOpenToOthers(path)) return content
  const message = `every user of this machine can read or change ${name}; run chmod 600 on it (for a secret of Kubernetes set defaultMode: 0400), and replace what is in it if others may have seen it`
  if (warn === undefined) throw new ClusterError('USAGE', message)
  warn(message)
  return content
}

function secretBytesOf(given: Given, option: string): Uint8Array | null {
  const path = textOf(given, option)
  return path === undefined ? null : secretBytesAt(path, nameOf(option), given.warnOfOpenFile)
}

/** The one line of text in the file of a secret. */
export function secretLineAt(path: string, name: string, warn?: Given['warnOfOpenFile']): string {
  const [line = '', ...more] = decodeText(secretBytesAt(path, name, warn))
    .split(/[\r\n]+/)
    .filter((each) => each.trim() !== '')
  if (more.length === 0) return line.trimEnd()
  throw new ClusterError('USAGE', `${name} has several lines; leave only the right one`)
}

/**
 * The one line of text in the file that an option names, for a PIN or a key in digits; null when the option was not given.
 *
 * @throws ClusterError `USAGE` if it cannot be read, is too large, or every user of the machine can read it.
 */
export function namedSecretLine(given: Given, option: string): string | null {
  const path = textOf(given, option)
  return path === undefined ? null : secretLineAt(path, nameOf(option), given.warnOfOpenFile)
}

/**
 * The certificates, or the request, in the file that an option names: PEM, or null when the option was not given.
 *
 * @throws ClusterError `USAGE` if it cannot be read or is too large; IdentityError if it holds nothing of that kind.
 */
export function namedPem(given: Given, option: string, kind: Exclude<PemFileKind, 'private key'>): string | null {
  const bytes = namedBytes(given, option)
  return bytes === null ? null : pemInFile(kind, bytes, nameOf(option))
}

/** As {@link privateKeyIn}, for the file that an option names; null when the option was not given. */
export function namedPrivateKey(given: Given, option: string): Uint8Array<ArrayBuffer> | null {
  const bytes = secretBytesOf(given, option)
  return bytes === null ? null : privateKeyIn(bytes, nameOf(option))
}

// Reads the unlock key or the passphrase that the command `leastwise-log` needs for a locked log.

import { constants } from 'node:fs'
import { open } from 'node:fs/promises'
import { hasModeBits, systemRandom } from '@leastwise/base/node'
import { RaftLogError } from '../../../errors.ts'
import { combineShares } from '../../../extras/key-wrappers/unlock-shares.ts'
import { clearWrapper, UNLOCK_KEY_BYTES, unlockKeyWrapper } from '../../../keys/key-wrapper.ts'
import type { KeyWrapper } from '../../../ports.ts'
import { guarded, isAbsent } from '../../disk/system-error.ts'
import { passphraseWrapper } from '../key-wrappers/passphrase.ts'

/** The kind of secret that unlocks a log, and the file that holds it. The path `-` means standard input. */
export type SecretSource =
  | { readonly kind: 'none' }
  | { readonly kind: 'unlock-key' | 'passphrase'; readonly path: string }

const OTHERS = 0o077
// Ten shares or a passphrase are much shorter. A longer file is the wrong file.
// Limit: file with a secret for `leastwise-log`. Beyond it: it is refused.
const MAX_SECRET_BYTES = 8192
const UNLOCK_KEY = /^SWMKEY-1-([A-Za-z0-9+/]{43})$/

async function readSecret(path: string, input: () => Promise<Uint8Array>): Promise<string> {
  if (path === '-') return decode(await input())
  return await guarded(async () => {
    const handle = await open(path, constants.O_RDONLY | constants.O_NONBLOCK).catch((error: unknown) => {
      throw isAbsent(error) ? wrong('the file with the unlock key or passphrase does not exist; give its path') : error
    })
    try {
      const found = await handle.stat()
      if (!found.isFile()) throw wrong('secret is not in a file; pipe it in with "-"')
      if (hasModeBits(found, OTHERS)) {
        throw new RaftLogError('DIRECTORY_UNSAFE', 'secret is open to other users; set the mode of its file to 0600')
      }
      if (found.size > MAX_SECRET_BYTES) throw tooLong()
      return decode(new Uint8Array(await handle.readFile()))
    } finally {
      await handle.close()
    }
  })
}

const wrong = (message: string): RaftLogError => new RaftLogError('KEYS_WRONG', message)

const tooLong = (): RaftLogError => wrong(`secret has more than ${MAX_SECRET_BYTES} bytes; give the right file`)

function decode(bytes: Uint8Array): string {
  if (bytes.length > MAX_SECRET_BYTES) throw tooLong()
  try {
    // PowerShell writes files as UTF-16 with a byte order mark.
    const encoding = bytes[0] === 0xff && bytes[1] === 0xfe ? 'utf-16le' : 'utf-8'
    return new TextDecoder(encoding, { fatal: true }).decode(bytes).replace(/\r?\n$/, '')
  } catch {
    throw wrong('secret is not text; give the right file, in UTF-8')
  }
}

/** Parses `SWMKEY-1-…`, or enough shares of a key with one share on each line. Spaces around a line are ignored. */
function unlockKey(text: string): Uint8Array<ArrayBuffer> {
  const lines = text.split('\n').flatMap((line) => line.trim() || [])
  if (lines.some((line) => line.startsWith('LWSHARE-'))) return combineShares(lines)
  const [line = '', ...others] = lines
  if (!line.startsWith('SWMKEY-'))
    throw wrong('file holds neither an unlock key (SWMKEY-1-...) nor shares; give the right one, in UTF-8')
  const version = /^SWMKEY-(\d+)-/.exec(line)?.[1] ?? '1'
  if (version !== '1')
    throw new RaftLogError(
      'RECORD_UNSUPPORTED_VERSION',
      `unlock key has version ${version.slice(0, 4)}; upgrade Leastwise to read it`,
    )
  const [, digits] = UNLOCK_KEY.exec(line) ?? []
  if (digits === undefined || others.length > 0)
    throw wrong('unlock key is damaged or has lines after it; give a file that holds it alone, in UTF-8')
  const bytes = new Uint8Array(Buffer.from(digits, 'base64'))
  if (bytes.length !== UNLOCK_KEY_BYTES) throw wrong('unlock key is malformed; give the right file, in UTF-8')
  return bytes
}

/**
 * Reads an unlock key, its shares or a passphrase from `source`, and returns the key wrapper for it.
 *
 * @throws {@link RaftLogError} `KEYS_WRONG` if the file holds no such secret, `DIRECTORY_UNSAFE` if other users can
 *   read it, or a `SHARE` code.
 */
export async function openSecret(source: SecretSource, input: () => Promise<Uint8Array>): Promise<KeyWrapper> {
  if (source.kind === 'none') return clearWrapper
  const text = await readSecret(source.path, input)
  if (source.kind === 'passphrase') {
    if (text === '') throw wrong('passphrase is empty; give the right file')
    return passphraseWrapper(text)
  }
  const key = unlockKey(text)
  try {
    return unlockKeyWrapper(key, systemRandom)
  } finally {
    key.fill(0)
  }
}

// Reads the unlock key or the passphrase that the command `leastwise-log` needs for a locked log.

import { constants } from 'node:fs'
import { open } from 'node:fs/promises'
import { decodeExactText, decodeText, decodeUnlockKey, errorCodeOf, findCredential } from '@leastwise/base'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { hasModeBits } from '@leastwise/base/node/platform.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { clearWrapper, unlockKeyWrapper } from '@leastwise/raftlog/keys/key-wrapper.ts'
import { passphraseWrapper } from '@leastwise/raftlog/node/passphrase.ts'
import { guarded, isAbsent } from '@leastwise/raftlog/node/system-error.ts'
import type { KeyWrapper } from '@leastwise/raftlog/ports.ts'
import { combineShares } from '@leastwise/raftlog/wrappers/unlock-shares.ts'

/** The kind of secret that unlocks a log, and the file that holds it. The path `-` means standard input. */
export type SecretSource =
  { readonly kind: 'none' } | { readonly kind: 'unlock-key' | 'passphrase'; readonly path: string }

const OTHERS = 0o077
// Ten shares or a passphrase are much shorter. A longer file is the wrong file.
// Limit: file with a secret for `leastwise-log`. Beyond it: it is refused.
const MAX_SECRET_BYTES = 8192

async function readSecret(path: string, input: () => Promise<Uint8Array>): Promise<Uint8Array> {
  if (path === '-') return await input()
  return await guarded(async () => {
    await using handle = await open(path, constants.O_RDONLY | constants.O_NONBLOCK).catch((error: unknown) => {
      throw isAbsent(error) ? wrong('the file with the unlock key or passphrase does not exist; give its path') : error
    })
    const found = await handle.stat()
    if (!found.isFile()) throw wrong('secret is not in a file; pipe it in with "-"')
    if (hasModeBits(found, OTHERS)) {
      throw new RaftLogError('DIRECTORY_UNSAFE', 'secret is open to other users; set the mode of its file to 0600')
    }
    if (found.size > MAX_SECRET_BYTES) throw tooLong()
    return await handle.readFile()
  })
}

const wrong = (message: string): RaftLogError => new RaftLogError('KEYS_WRONG', message)

const tooLong = (): RaftLogError => wrong(`secret has more than ${MAX_SECRET_BYTES} bytes; give the right file`)

/** Finds `SWMKEY-1-…` in a text, or combines enough shares of a key, with one share on each line. */
function parseUnlockKey(text: string): Uint8Array {
  const lines = text.split('\n').flatMap((line) => line.trim() || [])
  if (lines.some((line) => line.startsWith('LWSHARE-'))) return combineShares(lines)
  if (lines.length === 0) throw wrong('unlock key is empty; give the right file')
  if (!text.includes('SWMKEY-'))
    throw wrong('file holds neither an unlock key (SWMKEY-1-...) nor shares; give the right one, in UTF-8')
  const keyText = findCredential('unlock key', text, wrong)
  try {
    return decodeUnlockKey(keyText, RaftLogError)
  } catch (error) {
    const { message } = error as Error
    const isOtherVersion = errorCodeOf(error) === 'UNLOCK_KEY_UNSUPPORTED_VERSION'
    throw isOtherVersion ? new RaftLogError('RECORD_UNSUPPORTED_VERSION', message) : wrong(message)
  }
}

function parsePassphrase(bytes: Uint8Array): string {
  const text = decodeExactText(bytes, (problem) => wrong(`passphrase ${problem}`))
  const passphrase = text.replace(/\r?\n$/, '')
  if (passphrase === '') throw wrong('passphrase is empty; give the right file')
  return passphrase
}

/**
 * Reads an unlock key, its shares or a passphrase from `source`, and returns the key wrapper for it.
 *
 * @throws {@link RaftLogError} `KEYS_WRONG` if the file holds no such secret, `DIRECTORY_UNSAFE` if other users can
 *   read it, or a `SHARE` code.
 */
export async function openSecret(source: SecretSource, input: () => Promise<Uint8Array>): Promise<KeyWrapper> {
  if (source.kind === 'none') return clearWrapper
  const bytes = await readSecret(source.path, input)
  if (bytes.length > MAX_SECRET_BYTES) throw tooLong()
  if (source.kind === 'passphrase') return passphraseWrapper(parsePassphrase(bytes))
  const key = parseUnlockKey(decodeText(bytes))
  try {
    return unlockKeyWrapper(key, systemRandom)
  } finally {
    key.fill(0)
  }
}

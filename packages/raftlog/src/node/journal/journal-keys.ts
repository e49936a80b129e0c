// The methods `lock` and `unlock` of a journal. `lock` also erases removed values, unless the state is not plain data.

import { hash } from 'node:crypto'
import { copyWithKeys, decodeUnlockKey, findCredential, readOptions, STRING_OR_BYTES } from '@leastwise/base'
import { emitWarning } from '@leastwise/base/node'
import { RaftLogError } from '../../errors.ts'
import type { Journal, JournalStorage } from './journal-types.ts'

/** Identifies an unlock key, so that the key itself need not stay in memory. */
function fingerprintOf(unlockKey: string): string {
  const text = findCredential('unlock key', unlockKey, (message) => new RaftLogError('UNLOCK_KEY_MALFORMED', message))
  const key = decodeUnlockKey(text, RaftLogError)
  const fingerprint = hash('sha256', key)
  key.fill(0)
  return fingerprint
}

/** @param openingKeys - The option `unlockKey`, with which the storage has opened. */
export function createKeyMethods(
  storage: JournalStorage,
  openingKeys: string | readonly string[] | undefined,
  onKeyChange: () => void,
): Pick<Journal<unknown, unknown>, 'lock' | 'unlock'> {
  const [openingKey] = [openingKeys].flat()
  /** Null if the journal is not locked, or if a failed change has left its key in doubt. */
  let presentFingerprint = openingKey === undefined ? null : fingerprintOf(openingKey)

  const lockWith = async (unlockKey: string): Promise<void> => {
    const fingerprint = fingerprintOf(unlockKey)
    const flaw = await storage.lock(unlockKey).catch((error: unknown) => {
      if (fingerprint !== presentFingerprint) presentFingerprint = null
      throw error
    })
    const isNewKey = fingerprint !== presentFingerprint
    presentFingerprint = fingerprint
    if (flaw !== null) {
      const message = `lock has erased no removed value, and the journal keeps its events, because ${flaw}`
      if (!isNewKey) throw new RaftLogError('STATE_NOT_KEPT', message)
      // After an error, the caller might discard the key that the journal now needs.
      emitWarning(`The journal has its new unlock key. But ${message}.`, { code: 'STATE_NOT_KEPT' })
    }
    onKeyChange()
  }

  return {
    lock: async (options) => {
      const { unlockKey } = readOptions('journal.lock', options, { unlockKey: STRING_OR_BYTES })
      const [key, wipe] = copyWithKeys(unlockKey)
      await lockWith(key).finally(wipe)
    },
    unlock: async () => {
      await storage.unlock()
      presentFingerprint = null
    },
  }
}

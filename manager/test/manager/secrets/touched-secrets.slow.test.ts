import { openJournal } from 'leastwise/raftlog/node'
import { secretCatalogue } from 'leastwise/secrets'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { createSecret } from '../../../../test/packages/secrets/catalogue/catalogue-driver.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { touchedSecrets } from '../../../packages/manager/src/state/secrets/touched-secrets.ts'

it('names only the new secret in a catalogue that a journal has restored', async () => {
  const options = { ...secretCatalogue, directory: tempDir(), unlockKey: generateUnlockKey() }
  const journal = await openJournal(options)
  await journal.commit(createSecret('s1', 'db', 'correct horse'))
  await journal.lock({ unlockKey: options.unlockKey })
  await journal.close()
  await using again = await openJournal(options)
  const before = again.state
  expect(touchedSecrets(before, await again.commit(createSecret('s2', 'other')))).toEqual(['s2'])
})

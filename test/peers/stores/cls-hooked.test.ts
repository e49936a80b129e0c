import { memoryStore } from 'leastwise/identity/node'
import { openJournal } from 'leastwise/raftlog/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { it } from 'vitest'
import { CLS_HOOKED, watchUsers } from '../support/cls-hooked.ts'
import { useProject } from '../support/store-project.ts'

const { load } = useProject([CLS_HOOKED])

it('decide of a journal does not see the user of another request', async () => {
  const { counter, expectOwnUsers } = watchUsers(load)
  await using journal = await openJournal({ store: memoryStore(), unlockKey: generateUnlockKey(), ...counter })
  await expectOwnUsers(journal.commit)
})

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { memoryStore, openCa, openIdentity } from '@leastwise/identity/node'
import { openJournal, openRaftStorage } from '@leastwise/raftlog/node'
import { openSecrets } from '@leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from '@leastwise/tokens/node'
import { expect, it } from 'vitest'
import { tempDir } from '../support/temp-dir.ts'

it('each member of a block appears on its page of the manual', async () => {
  const unlockKey = generateUnlockKey()
  const shared = { store: memoryStore(), unlockKey }
  await using ca = await openCa(shared)
  await using tokens = await openJoinTokens({ ...shared, trustBundle: ca.trustBundle })
  await using secrets = await openSecrets({ ...shared, ca })
  await using identity = await openIdentity({ ...shared, ca })
  await using journal = await openJournal({ ...shared, initial: 0, evolve: (sum: number) => sum + 1 })
  await using raft = await openRaftStorage({ directory: tempDir(), unlockKey })

  const missing = Object.entries({ ca, 'join-tokens': tokens, secrets, identity, journal, raft }).flatMap(
    ([page, block]) => {
      const text = readFileSync(join(import.meta.dirname, `../../docs/blocks/${page}.md`), 'utf8')
      const members = Object.keys(block)
      expect(members).toContain('close')
      return members.filter((name) => !new RegExp(`[\`.]${name}\\b`).test(text)).map((name) => `${page}: ${name}`)
    },
  )
  expect(missing).toEqual([])
})

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openJournal, openRaftStorage } from 'leastwise/raftlog/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { tempDir } from '../support/temp-dir.ts'

/** The guides of each block. */
const GUIDES: Readonly<Record<string, readonly string[]>> = {
  ca: ['ca', 'nodes', 'other-software', 'pure-calls', 'services'],
  tokens: ['nodes'],
  secrets: ['secrets'],
  identity: ['nodes', 'mutual-tls', 'other-software', 'pure-calls'],
  journal: ['journals'],
  raft: ['raft'],
}

const readGuide = (page: string): string =>
  readFileSync(join(import.meta.dirname, `../../docs/guides/${page}.md`), 'utf8')

it('each member of a block appears on its pages of the manual', async () => {
  const unlockKey = generateUnlockKey()
  const shared = { store: memoryStore(), unlockKey }
  await using ca = await openCa(shared)
  await using tokens = await openJoinTokens({ ...shared, trustBundle: ca.trustBundle })
  await using secrets = await openSecrets({ ...shared, ca })
  await using identity = await openIdentity({ ...shared, ca })
  await using journal = await openJournal({ ...shared, initial: 0, evolve: (sum: number) => sum + 1 })
  await using raft = await openRaftStorage({ directory: tempDir(), unlockKey })

  const blocks = { ca, tokens, secrets, identity, journal, raft }
  const missing = Object.entries(blocks).flatMap(([blockName, block]) => {
    const text = GUIDES[blockName]!.map(readGuide).join('\n')
    const members = Object.keys(block)
    expect(members).toContain('close')
    return members.filter((name) => !new RegExp(`[\`.]${name}\\b`).test(text)).map((name) => `${blockName}: ${name}`)
  })
  expect(missing).toEqual([])
})

import { withCallerStack } from '@leastwise/base/node/caller-stack.ts'
import { openCa } from 'leastwise/identity/node'
import { openJournal, openRaftStorage } from 'leastwise/raftlog/node'
import { SecretsError } from 'leastwise/secrets'
import { generateUnlockKey, memoryStore } from 'leastwise/tokens/node'
import { beforeEach, expect, it, vi } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'
import { openServer } from '../../protocol/support.ts'

// Vitest keeps more frames than Node does.
beforeEach(() => {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 10
  return () => void Object.assign(Error, { stackTraceLimit })
})

it('the stack of an everyday refusal of the blocks names the function of the host', async () => {
  const { ca, tokens, secrets, newToken, join } = await openServer()
  const [token, nodeId, store] = [await newToken(), 'n'.repeat(25), memoryStore()]
  const worker = await join({ token })
  const journal = { directory: tempDir(), initial: 0, evolve: (sum: number) => sum }
  const calls = {
    promoteUnknownNode: async () => await ca.setRole(nodeId, 'manager'),
    redeemTwice: async () => await tokens.redeem(token),
    putWrongName: async () => await secrets.put('a b/', '1'),
    grantToUnknownNode: async () => await secrets.grant({ taskId: 'a', nodeId, files: {} }),
    grantUnknownSecret: async () => await secrets.grant({ taskId: 'a', nodeId: worker.nodeId, files: { a: 'a' } }),
    takeBrokenList: async () => await worker.updateEvictions('x'),
    openCaWithNewKey: async () => await openCa({ store, unlockKey: generateUnlockKey() }),
    openJournalWithNewKey: async () => await openJournal({ ...journal, unlockKey: generateUnlockKey() }),
  }
  for (const open of [calls.openCaWithNewKey, calls.openJournalWithNewKey]) await (await open()).close()
  for (const [name, call] of Object.entries(calls))
    await expect(call()).rejects.toHaveProperty('stack', expect.stringContaining(name))
})

it('the stack of a refused write of a Raft storage names the function of the host', async () => {
  const storage = await openRaftStorage({ directory: tempDir() })
  const entryAt = (index: number) => ({ index, term: 1, data: Uint8Array.of(index) })
  await storage.save({ entries: [1, 2, 3].map(entryAt), hardState: { term: 1, vote: null, commit: 3 } })
  await storage.saveSnapshot(entryAt(2))
  const calls = {
    compactBeyondSnapshot: async () => await storage.compact(3),
    truncateSnapshot: async () => await storage.truncate(1),
    saveOlderSnapshot: async () => await storage.saveSnapshot(entryAt(1)),
    saveUnknownSnapshot: async () => await storage.saveSnapshot(entryAt(9)),
    saveAfterGap: async () => await storage.save({ entries: [entryAt(9)] }),
  }
  async function expectCallers(): Promise<void> {
    for (const [name, call] of Object.entries(calls))
      await expect(call()).rejects.toHaveProperty('stack', expect.stringContaining(name))
  }
  await expectCallers()
  await storage.close()
  await expectCallers()
})

it('a bug, an error of the host and a frozen refusal keep the stack of their origin', () => {
  const frozen = Object.freeze(new SecretsError('NOT_TMPFS', 'frozen'))
  for (const error of [new TypeError('bug'), Object.assign(new Error('host'), { code: 'ENOENT' }), frozen]) {
    const { stack } = error
    expect(withCallerStack(error, SecretsError)).toBe(error)
    expect(error.stack).toBe(stack)
  }
})

it("a refused token does not run the host's prepareStackTrace", async () => {
  const { tokens, newToken } = await openServer()
  const token = await newToken()
  await tokens.redeem(token)
  const hook = vi.spyOn(Error, 'prepareStackTrace')
  const [{ status }] = await Promise.allSettled([tokens.redeem(token)])
  const { length } = hook.mock.calls
  hook.mockRestore()
  expect([status, length]).toEqual(['rejected', 0])
})

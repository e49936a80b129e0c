import { setTimeout as pause } from 'node:timers/promises'
import { generateUnlockKey, memoryStore, openCa, type Store } from 'leastwise/identity/node'
import { openJournal } from 'leastwise/raftlog/node'
import { openSecrets } from 'leastwise/secrets/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { until } from '../../../../support/until.ts'
import { collectWarnings } from '../../../../support/warnings.ts'

/** Each call takes a moment, so that the calls of several servers overlap. */
function withLatency({ read, append, trim }: Store): Store {
  const later = async <Result>(call: () => Promise<Result>): Promise<Result> =>
    await pause(Math.random() * 2).then(call)
  return {
    read: async (name, from) => await later(async () => await read(name, from)),
    append: async (name, index, record) => await later(async () => await append(name, index, record)),
    trim: async (name, before) => await later(async () => await trim?.(name, before)),
  }
}

it('no call fails while three busy servers change their unlock key in three rounds', async () => {
  const [store, previous, next] = [withLatency(memoryStore()), generateUnlockKey(), generateUnlockKey()]
  const warnings = collectWarnings()
  const failures: unknown[] = []
  let begun = 0

  async function startServer(unlockKey: string | readonly string[]) {
    const shared = { store, unlockKey }
    const ca = await openCa(shared)
    const tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
    const secrets = await openSecrets({ ...shared, ca })
    const journal = await openJournal({ ...shared, initial: 0, evolve: (count: number) => count + 1 })
    const status = { isStopping: false, requests: 0 }
    const work = async (): Promise<void> => {
      for (; !status.isStopping; status.requests += 1) {
        begun += 1
        const calls = [ca.nodes(), tokens.create({ role: 'worker' }), secrets.put(`s${begun}`, 'x'), journal.append({})]
        for (const call of await Promise.allSettled(calls)) if (call.status === 'rejected') failures.push(call.reason)
      }
    }
    const working = work()
    const stop = async (): Promise<void> => {
      status.isStopping = true
      await working
      for (const block of [journal, secrets, tokens, ca]) await block.close()
    }
    return { status, stop }
  }

  const servers = [await startServer(previous), await startServer(previous), await startServer(previous)]
  async function restart(number: number, unlockKey: string | readonly string[]): Promise<void> {
    await servers[number]!.stop()
    servers[number] = await startServer(unlockKey)
    const before = servers.map(({ status }) => status.requests)
    await until('further requests', () => servers.every(({ status }, at) => status.requests > before[at]! + 1))
  }
  for (const number of [0, 1, 2]) await restart(number, [previous, next])
  await restart(0, [next, previous])
  // This server crashes during round 2, and still has the settings of round 1.
  await restart(2, [previous, next])
  for (const number of [1, 2]) await restart(number, [next, previous])
  // A script with the settings of round 1 runs after the last restart of round 2.
  await (await startServer([previous, next])).stop()
  for (const number of [0, 1, 2]) await restart(number, next)
  await Promise.all(servers.map(async ({ stop }) => await stop()))

  expect(failures).toEqual([])
  // Each of the two late processes has four blocks.
  expect(warnings()).toEqual(Array.from({ length: 8 }, () => expect.stringContaining('was replaced earlier') as string))
  await using journal = await openJournal({ store, unlockKey: next, initial: 0, evolve: (count: number) => count + 1 })
  expect(journal.state).toBe(begun)
  await expect(openCa({ store, unlockKey: previous })).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
})

// A host keeps the user of a request in `cls-hooked`. A request without a login has no context at all.
import { createUnlockKey, openManager } from '@leastwise/cluster'
import { memoryStore } from '@leastwise/identity/node'
import { openJournal } from '@leastwise/raftlog/node'
import { expect, it } from 'vitest'
import { useProject } from '../../../../test/peers/support/store-project.ts'

interface Namespace {
  readonly get: (key: string) => unknown
  readonly set: (key: string, value: unknown) => void
  readonly runAndReturn: <Result>(run: () => Result) => Result
}

const { load } = useProject(['cls-hooked@4.2.2'])

const asRequest = async (handle: () => unknown): Promise<unknown> =>
  await new Promise((resolve) => setImmediate(() => resolve(handle())))

it('decide of a journal or a manager does not see the user of another request', async () => {
  const session = (load('cls-hooked') as { createNamespace: (name: string) => Namespace }).createNamespace('session')
  const seen = new Set<string>()
  const counter = {
    initial: 0,
    evolve: (count: number) => count + 1,
    decide: (_count: number, caller: string) => {
      seen.add(`${caller} ${session.get('user') === 'admin'}`)
      return ['counted']
    },
  }
  const shared = { store: memoryStore(), unlockKey: createUnlockKey() }
  await using journal = await openJournal({ ...shared, ...counter })
  await using manager = await openManager({ ...shared, listen: '127.0.0.1:0', state: { counter } })

  for (const commit of [journal.commit, async (caller: string) => await manager.commit('counter', caller)]) {
    const commitAsAdmin = async (): Promise<unknown> => {
      session.set('user', 'admin')
      return await commit('admin')
    }
    // The administrator's command must find the queue idle, which a new manager's is not.
    await asRequest(async () => await commit('anonymous'))
    seen.clear()
    await Promise.all([
      asRequest(async () => await session.runAndReturn(commitAsAdmin)),
      asRequest(async () => await commit('anonymous')),
    ])
    expect([...seen]).toEqual(['admin true', 'anonymous false'])
  }
})

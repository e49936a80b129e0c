// A host keeps the user of a request in `cls-hooked`. A request without a login has no context at all.
import { expect } from 'vitest'
import type { Load } from './store-project.ts'

interface Namespace {
  readonly get: (key: string) => unknown
  readonly set: (key: string, value: unknown) => void
  readonly runAndReturn: <Result>(run: () => Result) => Result
}

export const CLS_HOOKED = 'cls-hooked@4.2.2'

type Commit = (caller: string) => Promise<unknown>

const asRequest = async (handle: () => unknown): Promise<unknown> =>
  await new Promise((resolve) => setImmediate(() => resolve(handle())))

/** Returns the rules of a state that note the user of each command, and the check for the `commit` of that state. */
export function watchUsers(load: Load) {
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
  async function expectOwnUsers(commit: Commit): Promise<void> {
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
  return { counter, expectOwnUsers }
}

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { NodesState, Wish } from './agents.ts'

/** Light nodes in a process of their own. */
export interface Nodes {
  /** Makes the keys of some more, which are not measured. */
  readonly prepare: (count: number) => Promise<void>
  /** Lets those join that are prepared. */
  readonly join: (manager: { readonly address: string; readonly token: string }) => Promise<void>
  /** From now on all that have joined keep a session. */
  readonly connect: (options?: { readonly backsOff: boolean }) => Promise<void>
  /** Resolves when each node has a new certificate. */
  readonly renew: () => Promise<void>
  /** Resolves when so many have one. */
  readonly connected: (count: number, patienceMs?: number) => Promise<void>
  /** Ends tasks of the first node. */
  readonly end: (taskIds: readonly string[]) => Promise<void>
  readonly state: () => Promise<NodesState>
  readonly stop: () => void
}

const PATIENCE_MS = 180_000

/** @param near - What the command has to begin with to reach the manager. */
export function startNodes(near: readonly string[] = []): Nodes {
  const [command, ...rest] = [...near, process.execPath, join(import.meta.dirname, 'agents.js')]
  const child = spawn(command, rest, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
  const ask = async (wish: Wish): Promise<NodesState> => {
    const over = new AbortController()
    const { signal } = over
    const ended = once(child, 'exit', { signal }).then(() => {
      throw new Error('the nodes of the bench have ended')
    })
    ended.catch(() => undefined)
    try {
      const answer = once(child, 'message', { signal })
      child.send(wish)
      const [state] = (await Promise.race([answer, ended])) as [NodesState]
      return state
    } finally {
      over.abort()
    }
  }
  const state = async (): Promise<NodesState> => await ask({ state: true })
  return {
    state,
    prepare: async (count) => {
      await ask({ prepare: count })
    },
    join: async ({ address, token }) => {
      await ask({ join: address, token })
    },
    connect: async (options) => {
      await ask({ connect: true, ...options })
    },
    renew: async () => {
      await ask({ renew: true })
    },
    end: async (end) => {
      await ask({ end })
    },
    connected: async (count, patienceMs = PATIENCE_MS) => {
      const end = performance.now() + patienceMs
      for (;;) {
        const { connected } = await state()
        if (connected === count) return
        if (performance.now() > end) throw new Error(`${count - connected} nodes have no session`)
        await sleep(100)
      }
    },
    stop: () => {
      child.kill()
    },
  }
}

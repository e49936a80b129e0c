import { setMaxListeners } from 'node:events'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePort } from '@leastwise/bench/free-port'
import { createUnlockKey, type Manager, openManager, type Store } from 'leastwise'
import { type Agent, openAgent } from 'leastwise/agent'

export const AGENTS = 20
/** These agents are neither evicted nor opened again, so what grows in one agent's life shows. */
const LASTING_AGENTS = 4
const ROUNDS_OF_CYCLE = 4
const UPDATES_OF_ROUND = 2
const PATIENCE_MS = 180_000
const ZONE = 'soak'

/** Managers and agents in this process. */
export interface SoakCluster {
  /** Updates, renewals, evictions and reopened agents, then a root rotation and a reopened manager. */
  readonly runCycle: () => Promise<void>
  readonly manager: () => Manager
  readonly close: () => Promise<void>
}

/** An agent that follows the secret. */
interface Reader {
  readonly agent: Agent
  readonly directory: string
  value: string
}

async function until(what: string, holds: () => boolean): Promise<void> {
  const end = performance.now() + PATIENCE_MS
  while (!holds()) {
    if (performance.now() > end) throw new Error(`the soak has waited in vain until ${what}`)
    await sleep(50)
  }
}

function follow(agent: Agent, directory: string): Reader {
  const reader = { agent, directory, value: '' }
  const read = async (): Promise<void> => {
    for await (const value of agent.secrets.watch('key')) reader.value = String(value)
  }
  // An eviction ends the loop with an error. Any other end shows as a value that never arrives.
  read().catch(() => undefined)
  return reader
}

/** @param store - With it there are two replicas, and one of them stays open. */
export async function openSoakCluster(
  directory: string,
  store: Store | null,
  onEvent: (event: { readonly event: string; readonly code?: unknown }) => void,
): Promise<SoakCluster> {
  // A host passes the same signal to everything that it opens.
  const { signal } = new AbortController()
  setMaxListeners(0, signal)
  const storage = store === null ? { directory: join(directory, 'manager') } : { store, unlockKey: createUnlockKey() }
  const options = { ...storage, listen: `127.0.0.1:${await freePort()}`, signal, onEvent }
  let reopened = await openManager(options)
  const lasting = store === null ? null : await openManager({ ...options, listen: '127.0.0.1:0' })
  const manager = (): Manager => lasting ?? reopened
  await manager().secrets.create({ name: 'key', value: '0' })
  await manager().secrets.grant('key', { zone: ZONE })

  let [joins, rounds, updates] = [0, 0, 0]
  const open = async (at: string, more: { readonly token?: string } = {}): Promise<Reader> => {
    const { address } = joins % 2 === 0 ? reopened : manager()
    return follow(await openAgent({ directory: at, managers: [address], signal, onEvent, ...more }), at)
  }
  const joinOne = async (): Promise<Reader> => {
    const { token } = await manager().tokens.create({ role: 'worker', zone: ZONE })
    return await open(join(directory, 'agents', String((joins += 1))), { token })
  }
  const readers: Reader[] = []
  while (readers.length < AGENTS) readers.push(await joinOne())

  const update = async (): Promise<void> => {
    await manager().secrets.update('key', String((updates += 1)))
    await until('each agent has the new value', () => readers.every(({ value }) => value === String(updates)))
  }
  const renew = async ({ agent: { id } }: Reader): Promise<void> => {
    const serial = (): unknown =>
      manager()
        .nodes.list()
        .find((node) => node.id === id)?.serial
    const former = serial()
    await manager().nodes.renew(id)
    await until('an agent has renewed', () => serial() !== former)
  }
  const replace = async ({ agent, directory: at }: Reader): Promise<Reader> => {
    await manager().nodes.evict(agent.id)
    await agent.closed
    rmSync(at, { recursive: true, force: true })
    return await joinOne()
  }
  const runRound = async (): Promise<void> => {
    rounds += 1
    const changing = (offset: number): number => LASTING_AGENTS + ((rounds + offset) % (AGENTS - LASTING_AGENTS))
    for (let count = 0; count < UPDATES_OF_ROUND; count += 1) await update()
    await renew(readers[rounds % AGENTS]!)
    readers[changing(0)] = await replace(readers[changing(0)]!)
    const { agent, directory: at } = readers[changing(8)]!
    await agent.close()
    readers[changing(8)] = await open(at)
  }

  return {
    manager,
    runCycle: async () => {
      for (let round = 0; round < ROUNDS_OF_CYCLE; round += 1) await runRound()
      await manager().root.rotate({ tokenOverlapMs: 0 })
      await manager().root.rotated({ signal: AbortSignal.timeout(PATIENCE_MS) })
      await reopened.close()
      reopened = await openManager(options)
      await update()
      // A removal rewrites the state at once. Otherwise the size would depend on the time since the last erasing.
      await manager().secrets.create({ name: 'removed', value: '0' })
      await manager().secrets.remove('removed')
    },
    close: async () => {
      await Promise.all(readers.map(async ({ agent }) => await agent.close()))
      await Promise.all([reopened.close(), lasting?.close()])
    },
  }
}

import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type * as Cluster from '@leastwise/cluster'
import type * as Agents from '@leastwise/cluster/agent'
import { type Effort, rotated, summarize } from '../harness.ts'
import type { Row } from '../row.ts'
import { countingStore } from '../store/store.ts'

const STORE_CALL_MS = 80
const AGENTS = 20
const OUTAGE_MS = 2000
/** Only a session of eight seconds resets the pauses of a node. */
const SESSION_MS = 8500

/** A release, and a directory for its files. */
interface Side {
  readonly sdk: typeof Cluster
  readonly openAgent: typeof Agents.openAgent
  readonly directory: string
}

/** Compares the milliseconds of each round. Ours come first. */
function toRow(job: string, [ours = [], former = []]: readonly (readonly number[])[]): Row {
  const { median: ratio, spread } = summarize(ours.map((ms, round) => former[round]! / ms))
  return { job, versus: 'the release', ratio, median: summarize(ours).median, unit: 'ms', spread, atLeast: 0.91 }
}

async function openOnStore({ sdk, openAgent, directory }: Side) {
  const { store } = countingStore(STORE_CALL_MS)
  const manager = await sdk.openManager({ store, unlockKey: sdk.createUnlockKey(), listen: '127.0.0.1:0' })
  const times: number[] = []
  const joinOne = async (): Promise<void> => {
    const { token } = await manager.tokens.create({ role: 'worker' })
    const options = { directory: join(directory, `joined-${times.length}`), managers: [manager.address], token }
    const began = performance.now()
    const node = await openAgent(options)
    times.push(performance.now() - began)
    await node.close()
  }
  return { times, joinOne, [Symbol.asyncDispose]: manager.close }
}

/** Returns, for each round, the time from the close of a manager until its last node is connected again. */
async function timeReturns({ sdk, openAgent, directory }: Side, rounds: number): Promise<number[]> {
  const own = join(directory, 'manager')
  let manager = await sdk.openManager({ directory: own, listen: '127.0.0.1:0' })
  const { address } = manager
  const nodes: Agents.Agent[] = []
  const times: number[] = []
  try {
    const { token } = await manager.tokens.create({ role: 'worker', uses: AGENTS })
    while (nodes.length < AGENTS)
      nodes.push(await openAgent({ directory: join(directory, `node-${nodes.length}`), managers: [address], token }))
    while (times.length < rounds) {
      await pause(SESSION_MS)
      const began = performance.now()
      await manager.close()
      await pause(OUTAGE_MS)
      const waiting = new Set<string>(nodes.map(({ id }) => id))
      const onEvent = (event: Cluster.ManagerEvent): void => {
        if (event.event === 'node-connected') waiting.delete(event.nodeId)
      }
      manager = await sdk.openManager({ directory: own, listen: address, onEvent })
      while (waiting.size > 0) await pause(10)
      times.push(performance.now() - began)
    }
    return times
  } finally {
    await Promise.all(nodes.map(async (node) => await node.close()))
    await manager.close()
  }
}

/**
 * Compares real agents, each with a manager of its own release.
 *
 * @param released - The URL of the release's main module.
 */
export async function* compareNodes(released: string, directory: string, effort: Effort): AsyncGenerator<Row> {
  const sides: Side[] = []
  for (const main of [import.meta.resolve('@leastwise/cluster'), released]) {
    const sdk = (await import(main)) as typeof Cluster
    const { openAgent } = (await import(new URL('agent/index.js', main).href)) as typeof Agents
    sides.push({ sdk, openAgent, directory: join(directory, String(sides.length)) })
  }
  {
    await using ours = await openOnStore(sides[0]!)
    await using former = await openOnStore(sides[1]!)
    for (let round = 0; round < 2 * effort.rounds; round += 1)
      for (const side of rotated([ours, former], round)) await side.joinOne()
    yield toRow(`time for a join, on a store with ${STORE_CALL_MS} ms a call`, [ours.times, former.times])
  }
  const returns = await Promise.all(sides.map(async (side) => await timeReturns(side, effort.rounds)))
  yield toRow(`time until ${AGENTS} agents are back from an outage of ${OUTAGE_MS} ms`, returns)
}

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { QUICK, summarize } from '@leastwise/bench/harness'
import type { Area, ValueRow } from '@leastwise/bench/row'
import { openManager } from 'leastwise'
import { systemClock, systemRandom } from 'leastwise/identity/node'
import { joinCluster } from 'leastwise/swarm/node'
import type { NodesState } from './agents.ts'
import { startNodes } from './nodes.ts'

const JOINS = 30
const SAMPLES = 300
const PAUSE_MS = 20
const LATEST_MS = 30_000

const row = (job: string, value: number, atMost: number): ValueRow => ({
  ...{ job, versus: '', value, unit: 'ms', atMost, median: value, spread: 0 },
})

/** How soon nodes have what a manager gives them: from the call of the host until it is there, on the disk of the manager as well. */
export const push: Area = async function* (effort): AsyncGenerator<ValueRow, void, void> {
  const count = effort === QUICK ? 200 : 1000
  const directory = mkdtempSync(join(tmpdir(), 'leastwise-push-'))
  const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
  const nodes = startNodes()
  const { signal } = new AbortController()
  /** Does something, and gives the time until so many messages of a kind have come. */
  const until = async (kind: 'assignments' | 'evictions', messages: number, act: () => Promise<unknown>) => {
    const before = (await nodes.state())[kind].messages
    const began = performance.timeOrigin + performance.now()
    const acting = act()
    for (;;) {
      const pushed: NodesState[typeof kind] = (await nodes.state())[kind]
      if (pushed.messages >= before + messages) {
        await acting
        return pushed.lastAt - began
      }
      if (performance.timeOrigin + performance.now() > began + LATEST_MS)
        throw new Error(`${pushed.messages - before} of ${messages} ${kind} came`)
      await sleep(2)
    }
  }
  try {
    const { token } = await manager.tokens.create({ role: 'worker', uses: count + JOINS })
    const joins: number[] = []
    for (let at = 0; at < JOINS; at += 1) {
      const began = performance.now()
      await joinCluster({ addresses: [manager.address], token, clock: systemClock, random: systemRandom, signal })
      joins.push(performance.now() - began)
    }
    const { median, spread } = summarize(joins)
    yield { ...row('a node joins', median, 250), spread }
    await nodes.prepare(count)
    await nodes.join({ address: manager.address, token })
    await nodes.connect()
    await nodes.connected(count)
    await sleep(2000)
    const ids = manager.nodes.list().flatMap(({ id, state }) => (state === 'ready' && id !== manager.id ? [id] : []))
    await manager.secrets.create({ name: 'password', value: 'correct horse' })
    const give = async (nodeId: string): Promise<void> => {
      await manager.tasks.create({ nodeId, spec: {}, secrets: { password: 'password' } })
    }
    const times: number[] = []
    for (let at = 0; at < SAMPLES; at += 1) {
      times.push(
        await until('assignments', 1, async () => {
          await give(ids[at % ids.length]!)
        }),
      )
      await sleep(PAUSE_MS)
    }
    const late = times.toSorted((a, b) => a - b)[Math.floor(SAMPLES * 0.99)]!
    yield { ...row(`a task with a secret for one of ${count} nodes, 99 %`, late, 50), median: summarize(times).median }
    yield row(
      `the same for all of ${count} nodes`,
      await until('assignments', count, async () => await Promise.all(ids.map(give))),
      1200,
    )
    const evicted = until('evictions', count - 1, async () => {
      await manager.nodes.evict(ids[0]!)
    })
    yield row(`an eviction, at all of ${count} nodes`, await evicted, 1000)
  } finally {
    nodes.stop()
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  }
}

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { QUICK } from '@leastwise/bench/harness'
import { cpuMs, memoryKb } from '@leastwise/bench/process-use'
import type { Area, ValueRow } from '@leastwise/bench/row'
import type { HostPlace, HostWish } from './host.ts'
import { startNodes } from './nodes.ts'

const NODES = Number(process.env['BENCH_NODES'] ?? 10_000)
const QUICK_NODES = 200
/** Of one process. */
const MOST_TOGETHER = 2500
const SETTLE_MS = 10_000
const WATCH_MS = 60_000
const QUICK_WATCH_MS = 10_000

const row = (job: string, value: number, unit: string, atMost: number): ValueRow => ({
  ...{ job, versus: '', value, unit, atMost, median: value, spread: 0 },
})

/** What a program needs for its manager and so many nodes that are connected, while it changes their work. */
export const capacity: Area = async function* (effort): AsyncGenerator<ValueRow, void, void> {
  const [count, watchMs] = effort === QUICK ? [QUICK_NODES, QUICK_WATCH_MS] : [NODES, WATCH_MS]
  const directory = mkdtempSync(join(tmpdir(), 'leastwise-capacity-'))
  const host = fork(join(import.meta.dirname, 'host.js'), {
    execArgv: process.env['BENCH_MANAGER_OPTIONS']?.split(' ') ?? [],
  })
  const tell = (wish: HostWish): void => {
    host.send(wish)
  }
  const groups = Array.from({ length: Math.ceil(count / MOST_TOGETHER) }, (_, at) => ({
    nodes: startNodes(),
    size: Math.min(MOST_TOGETHER, count - at * MOST_TOGETHER),
  }))
  try {
    tell({ directory: join(directory, 'manager'), nodes: count })
    const [place] = (await once(host, 'message')) as [HostPlace]
    const alone = memoryKb(host.pid!)
    for (const { nodes, size } of groups) {
      await nodes.prepare(size)
      await nodes.join(place)
      await nodes.connect()
      await nodes.connected(size)
    }
    tell({ connected: true })
    await sleep(SETTLE_MS)
    const [before, began] = [cpuMs(host.pid!), performance.now()]
    await sleep(watchMs)
    const cores = ((cpuMs(host.pid!) ?? Number.NaN) - (before ?? Number.NaN)) / (performance.now() - began)
    for (const { nodes, size } of groups) await nodes.connected(size)
    yield row(`${count} nodes on one manager: processor time`, cores, 'of a core', 0.8)
    yield row(`${count} nodes on one manager: memory for each`, (memoryKb(host.pid!) - alone) / count, 'KB', 100)
  } finally {
    for (const { nodes } of groups) nodes.stop()
    const ended = once(host, 'exit')
    host.kill()
    await ended
    rmSync(directory, { recursive: true, force: true })
  }
}

import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { QUICK, summarize } from '@leastwise/bench/harness'
import { cpuMs, sharedMemoryKb } from '@leastwise/bench/process-use'
import type { Area, Row, ValueRow } from '@leastwise/bench/row'
import { openManager } from 'leastwise'
import type { Opening } from './service.ts'

const SERVICES = 5
const WATCH_MS = 60_000
const QUICK_WATCH_MS = 5000

async function start(opening: Opening | null): Promise<ChildProcess> {
  // Node parses extra certificates at the first TLS connection, which only the node makes.
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: '', ...(opening && { BENCH_NODE: JSON.stringify(opening) }) }
  const child = fork(join(import.meta.dirname, 'service.js'), { env })
  await once(child, 'message')
  return child
}

function row(job: string, figures: readonly number[], unit: string, atMost: number): ValueRow {
  const { median, spread } = summarize(figures)
  return { job, versus: 'the same without it', value: median, unit, atMost, median, spread }
}

/** What a node adds to a service when nothing happens. */
export const idle: Area = async function* (effort): AsyncGenerator<Row, void, void> {
  const watchMs = effort === QUICK ? QUICK_WATCH_MS : WATCH_MS
  const directory = mkdtempSync(join(tmpdir(), 'leastwise-idle-'))
  const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
  const services: Record<'node' | 'plain', ChildProcess[]> = { node: [], plain: [] }
  try {
    const { token } = await manager.tokens.create({ role: 'worker', uses: SERVICES })
    for (let at = 0; at < SERVICES; at += 1) {
      services.plain.push(await start(null))
      services.node.push(await start({ directory: join(directory, `node-${at}`), managers: [manager.address], token }))
    }
    const added = (figure: (pid: number) => number): readonly number[] =>
      services.node.map(({ pid }, at) => figure(pid!) - figure(services.plain[at]!.pid!))
    const processorMs = (pid: number): number => cpuMs(pid) ?? Number.NaN
    const memoryMb = (pid: number): number => sharedMemoryKb(pid) / 1024
    await sleep(watchMs)
    const before = added(processorMs)
    await sleep(watchMs)
    const spent = added(processorMs).map((ms, at) => (100 * (ms - before[at]!)) / watchMs)
    yield row('memory of an idle node in a service', added(memoryMb), 'MB', 19)
    yield row('processor time of an idle node in a service', spent, '% of a core', 0.3)
  } finally {
    for (const child of Object.values(services).flat()) child.kill()
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  }
}

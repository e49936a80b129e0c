import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { rotated, type Standing, summarize } from '@leastwise/bench/harness'
import type { Area, ValueRow } from '@leastwise/bench/row'
import { ratioRow } from '@leastwise/bench/row'
import { openManager } from 'leastwise'
import { createTestbed } from 'leastwise/testing'

/** Beside those that change. */
const [FEW, MANY] = [0, 10_000]
/** A task has 256 at most. */
const PER_TASK = 250
const CHANGING = 10
/** A task gets no more new values within the time for which the former ones stay. */
const UPDATES = 3
const WARM_UP = 4
const FORMER_MS = 2_100
const READY = { readyWithinMs: 60_000 }

/** A manager and a node that has so many secrets. Gives what changes one of them, and waits until its program has it. */
async function clusterWith(count: number) {
  const bed = createTestbed()
  const manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
  const { token } = await manager.tokens.create({ role: 'worker' })
  const node = await bed.openNode({ directory: 'node', managers: [manager.address], token })
  let arrived = (_value: string): void => undefined
  node.run(async (task, { signal }) => {
    if (task.spec === 'watches') for await (const value of task.secrets.watch('own')) arrived(value.toString())
    else if (!signal.aborted) await once(signal, 'abort')
  })
  for (let at = 0; at < count; at += 1) await manager.secrets.create({ name: `s${at}`, value: `value ${at}` })
  for (let at = 0; at < count; at += PER_TASK) {
    const names = Array.from({ length: Math.min(PER_TASK, count - at) }, (_, one) => `s${at + one}`)
    await manager.tasks.create({ spec: 'waits', secrets: Object.fromEntries(names.map((name) => [name, name])) }, READY)
  }
  const changing = Array.from({ length: CHANGING }, (_, at) => `changing-${at}`)
  for (const name of changing) {
    await manager.secrets.create({ name, value: 'first' })
    await manager.tasks.create({ spec: 'watches', secrets: { own: name } }, READY)
  }
  let number = 0
  /** Changes each of them several times, one after the other. */
  const updates = async (): Promise<void> => {
    for (let at = 0; at < CHANGING * UPDATES; at += 1) {
      number += 1
      const wanted = `value ${number}`
      const there = new Promise<void>((resolve) => {
        arrived = (value) => {
          if (value === wanted) resolve()
        }
      })
      await manager.secrets.update(changing[at % CHANGING]!, wanted)
      await there
    }
  }
  return { updates, close: bed.close }
}

/** An update that concerns one secret, however many there are. */
export const updates: Area = async function* (effort) {
  // Nothing of a testbed keeps a process alive.
  const alive = setInterval(() => undefined, 1000)
  const [few, many] = [await clusterWith(FEW), await clusterWith(MANY)]
  try {
    const rates: Record<'few' | 'many', number[]> = { few: [], many: [] }
    for (let round = -WARM_UP; round < effort.rounds; round += 1) {
      // Whoever comes second also pays for what the first one left to be done.
      for (const [name, cluster] of rotated(Object.entries({ few, many }), round + WARM_UP)) {
        const before = process.cpuUsage()
        await cluster.updates()
        const { user, system } = process.cpuUsage(before)
        if (round >= 0) rates[name as keyof typeof rates].push((CHANGING * UPDATES * 1e6) / (user + system))
      }
      await pause(FORMER_MS)
    }
    const standing = (name: string, of: keyof typeof rates): Standing => ({ name, rates: rates[of] })
    const job = { job: 'update one of 10,000 secrets of a node', unit: 'updates/s', atLeast: 0.9 }
    yield ratioRow(job, standing('leastwise', 'many'), standing('one of 10', 'few'))
  } finally {
    await few.close()
    await many.close()
    clearInterval(alive)
  }
}

const [HELD, HELD_BYTES] = [40, 256 * 1024]

/** What the secrets of a worker take of its memory, whose files are not in it. */
export const memory: Area = async function* () {
  const directory = mkdtempSync(join(tmpdir(), 'lw-'))
  const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
  const { token } = await manager.tokens.create({ role: 'worker' })
  const worker = fork(join(import.meta.dirname, 'worker.js'), [manager.address, token, join(directory, 'worker')], {
    execArgv: ['--expose-gc'],
  })
  const bytes = async (): Promise<number> => {
    worker.send('memory')
    return ((await once(worker, 'message')) as [number])[0]
  }
  try {
    await once(worker, 'message')
    const before = await bytes()
    const names = Array.from({ length: HELD }, (_, at) => `s${at}`)
    for (const name of names) await manager.secrets.create({ name, value: Buffer.alloc(HELD_BYTES, name) })
    const secrets = Object.fromEntries(names.map((name) => [name, name]))
    const figures: number[] = []
    for (const _ of names.slice(0, 3)) {
      await manager.tasks.create({ command: ['sleep', '600'], secrets }, READY)
      while (!manager.tasks.list().every(({ state }) => state === 'running')) await pause(50)
      const share = ((await bytes()) - before) / (HELD * HELD_BYTES)
      // Some kilobytes of the 10 MiB are buffers of connections.
      figures.push(Math.round(share * 100) / 100)
    }
    const { median, spread } = summarize(figures)
    const row: ValueRow = {
      ...{ job: `a worker's memory for secrets of one to ${figures.length} tasks`, versus: 'their bytes' },
      ...{ value: Math.max(...figures), unit: 'times', atMost: 2.1, median, spread },
    }
    yield row
  } finally {
    const ended = once(worker, 'exit')
    worker.disconnect()
    await ended
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  }
}

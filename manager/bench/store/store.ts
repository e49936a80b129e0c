import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { diskDirectory } from '@leastwise/bench/disk-directory'
import { summarize } from '@leastwise/bench/harness'
import type { Area, Row } from '@leastwise/bench/row'
import { createUnlockKey, type Manager, openManager, type Store } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { memoryStore } from 'leastwise/identity/node'

const ROUNDS = 7
const QUIET_MS = 60_000
const LARGE_SECRETS = 25
const LARGE_SECRET_BYTES = 400_000

/** A store in memory, for which each call takes `callMs`. Half of that time is the way back. */
function countingStore(callMs: number) {
  const table = memoryStore()
  const counts = { reads: 0, appends: 0, bytes: 0, largest: 0 }
  const slowly = async <Result>(call: () => Promise<Result>): Promise<Result> => {
    if (callMs > 0) await pause(callMs / 2)
    const result = await call()
    if (callMs > 0) await pause(callMs / 2)
    return result
  }
  const store: Store = {
    read: async (name, from) => {
      counts.reads += 1
      return await slowly(async () => await table.read(name, from))
    },
    append: async (name, index, record) => {
      const isStored = await slowly(async () => await table.append(name, index, record))
      counts.appends += 1
      counts.bytes += record.length
      counts.largest = Math.max(counts.largest, record.length)
      return isStored
    },
    trim: async (name, before) => await slowly(async () => await table.trim?.(name, before)),
  }
  return { store, counts }
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now()
  await work()
  return performance.now() - began
}

/** Returns the times of a join, and of an eviction from its answer until the other replica has it. */
async function joinAndEvict(first: Manager, second: Manager, directory: string): Promise<[number, number]> {
  const { token } = await first.tokens.create({ role: 'worker' })
  const began = performance.now()
  await using agent = await openAgent({ directory, managers: [second.address], token })
  const joinMs = performance.now() - began
  await first.sync()
  await first.nodes.evict(agent.id)
  const evictionMs = await timed(async () => {
    while (second.nodes.list().some(({ id }) => id === agent.id)) await pause(5)
  })
  return [joinMs, evictionMs]
}

async function* measure(callMs: number, directory: string): AsyncGenerator<Row> {
  const { store, counts } = countingStore(callMs)
  const row = (job: string, unit: string, values: readonly number[], atMost?: number): Row => {
    const summary = summarize(values)
    const goal = atMost === undefined ? {} : { atMost }
    return { job, versus: `${callMs} ms a call`, unit, value: summary.median, ...summary, ...goal }
  }
  const repeat = async <Result>(run: (round: number) => Promise<Result>): Promise<Result[]> => {
    const results: Result[] = []
    while (results.length < ROUNDS) results.push(await run(results.length))
    return results
  }
  const options = { store, unlockKey: createUnlockKey(), listen: '127.0.0.1:0' }
  await using first = await openManager(options)
  await using second = await openManager(options)

  await pause(5000)
  const before = { ...counts }
  await pause(QUIET_MS)
  yield row('appends of a quiet process', 'a minute', [(counts.appends - before.appends) / 2], 15)
  yield row('reads of a quiet process', 'a minute', [(counts.reads - before.reads) / 2])

  const names = Array.from({ length: 32 }, (_, at) => `s${at}`)
  await Promise.all(names.map(async (name) => await first.secrets.create({ name, value: 'first' })))
  for (const some of [names.slice(0, 1), names]) {
    const update = async (round: number) =>
      await Promise.all(some.map(async (name) => await first.secrets.update(name, `${some.length} ${round}`)))
    yield row(
      `secrets.update, ${some.length} at a time`,
      'ms',
      await repeat(async (round) => await timed(async () => await update(round))),
    )
  }
  const times = await repeat(async (round) => await joinAndEvict(first, second, join(directory, `${callMs}-${round}`)))
  yield row(
    'a join',
    'ms',
    times.map(([joinMs]) => joinMs),
  )
  yield row('the slowest eviction reaches the other process', 'ms', [Math.max(...times.map(([, ms]) => ms))], 2000)

  const remove = async (name: string): Promise<number> => await timed(async () => await first.secrets.remove(name))
  yield row('secrets.remove, small state', 'ms', [await remove('s0')])
  for (let at = 0; at < LARGE_SECRETS; at += 1)
    await first.secrets.create({ name: `large${at}`, value: 'x'.repeat(LARGE_SECRET_BYTES) })
  const { bytes } = counts
  yield row('secrets.remove, 10 MB of secrets', 'ms', [await remove('s1')])
  yield row('written by that removal', 'MB', [(counts.bytes - bytes) / 1e6])
  yield row('the largest record', 'KB', [counts.largest / 1000], 400)
}

/** Two replicas on a `Store`, without a delay and with that of a distant object store. */
export const store: Area = async function* () {
  const directory = diskDirectory()
  try {
    for (const callMs of [0, 80]) yield* measure(callMs, directory)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

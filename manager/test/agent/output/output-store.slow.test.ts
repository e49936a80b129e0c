import type { TaskOutput } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { createOutputStore, type OutputStore } from '../../../packages/agent/src/output/output-store.ts'

const MIB = 1024 * 1024
const HOUR_MS = 3_600_000

async function read(store: OutputStore, taskId: string, since = 0): Promise<readonly TaskOutput[] | null> {
  const pieces = store.read(taskId, { since, follow: false, signal: new AbortController().signal })
  if (pieces === null) return null
  const all: TaskOutput[] = []
  for await (const batch of pieces) all.push(...batch)
  return all
}
const textOf = (pieces: readonly TaskOutput[] | null): string =>
  (pieces ?? []).map(({ data }) => Buffer.from(data).toString()).join('')

describe('the task output buffer of a worker', () => {
  it('returns output in order from a given timestamp, and gives each chunk a unique timestamp', async () => {
    const store = createOutputStore(() => 1000)
    const writer = store.open('task')
    for (let at = 0; at < 1000; at += 1) writer.write(at % 2 === 0 ? 'stdout' : 'stderr', Buffer.from(`${at}\n`))
    const all = await read(store, 'task')
    expect(textOf(all)).toBe(Array.from({ length: 1000 }, (_, at) => `${at}\n`).join(''))
    expect(all?.slice(0, 2)).toMatchObject([
      { stream: 'stdout', at: 1000 },
      { stream: 'stderr', at: 1000.001 },
    ])
    expect(new Set(all?.map(({ at }) => at)).size).toBe(1000)
    expect(textOf(await read(store, 'task', (all?.[997]?.at ?? 0) + 0.001))).toBe('998\n999\n')
  })

  it("keeps the last 1 MiB of a task's output, and tells a consumer when output was dropped", async () => {
    const store = createOutputStore(() => 0)
    const writer = store.open('task')
    for (let at = 0; at < 64; at += 1) writer.write('stdout', Buffer.alloc(100_000, 65 + (at % 26)))
    writer.write('stdout', Buffer.from('end'))
    const all = (await read(store, 'task')) ?? []
    const bytes = all.reduce((sum, { data }) => sum + data.length, 0)
    expect(bytes).toBeLessThanOrEqual(MIB)
    expect(bytes).toBeGreaterThan(MIB / 2)
    expect(textOf(all)).toMatch(/end$/)
    expect(all.map(({ missed }) => missed)).toEqual(['some', ...all.slice(1).map(() => undefined)])
    expect((await read(store, 'task', all[1]?.at))?.[0]).not.toHaveProperty('missed')
  })

  it('limits the total buffered output of all tasks to 64 MiB, and uses little memory for a task with little output', async () => {
    const store = createOutputStore(() => 0)
    for (let task = 0; task < 200; task += 1) {
      const writer = store.open(`task${task}`)
      for (let at = 0; at < 20; at += 1) writer.write('stdout', Buffer.alloc(65_536, 'x'))
      writer.end()
    }
    let kept = 0
    for (let task = 0; task < 200; task += 1) kept += textOf(await read(store, `task${task}`)).length
    expect(kept).toBeLessThanOrEqual(64 * MIB)
    expect(kept).toBeGreaterThan(60 * MIB)
    expect(await read(store, 'task0')).toBeNull()
    expect(textOf(await read(store, 'task199')).length).toBeGreaterThan(MIB / 2)
    const small = createOutputStore(() => 0)
    for (let task = 0; task < 5000; task += 1) small.open(`task${task}`).write('stdout', Buffer.from('done\n'))
    expect(textOf(await read(small, 'task0'))).toBe('done\n')
  })

  it("keeps a task's output for one hour after the task ends", async () => {
    let now = 0
    const store = createOutputStore(() => now)
    const writer = store.open('task')
    store.open('quiet').end()
    writer.write('stderr', Buffer.from('last words'))
    writer.end()
    now = HOUR_MS - 1
    expect(textOf(await read(store, 'task'))).toBe('last words')
    expect(await read(store, 'quiet')).toEqual([])
    now = HOUR_MS
    expect(await read(store, 'task')).toBeNull()
    expect(await read(store, 'never')).toBeNull()
  })

  it('a consumer can follow the output until the task ends or the consumer stops reading', async () => {
    const store = createOutputStore(() => 0)
    const writer = store.open('task')
    const stop = new AbortController()
    const follow = async (signal: AbortSignal): Promise<string> => {
      let text = ''
      for await (const batch of store.read('task', { since: 0, follow: true, signal }) ?? []) text += textOf(batch)
      return text
    }
    const [whole, part] = [follow(new AbortController().signal), follow(stop.signal)]
    writer.write('stdout', Buffer.from('one '))
    await Promise.resolve()
    writer.write('stdout', Buffer.from('two '))
    await new Promise((done) => {
      setImmediate(done)
    })
    stop.abort()
    expect(await part).toBe('one two ')
    writer.write('stdout', Buffer.from('three'))
    writer.end()
    expect(await whole).toBe('one two three')
  })
})

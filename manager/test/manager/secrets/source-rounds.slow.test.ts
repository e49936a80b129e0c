import { describe, expect, it } from 'vitest'
import { MAX_SECRET_BYTES } from '../../../../packages/secrets/src/limits.ts'
import { ROUND_MS, secretOf, sourceBench, storingSource } from '../../cluster/support/source-bench.ts'

const never = async (): Promise<never> => await new Promise<never>(() => undefined)
const busy = (retryAfterMs: number) => async (): Promise<never> =>
  await Promise.reject(Object.assign(new Error('busy'), { retryAfterMs }))

/** One manager, and for each name a secret that follows the path of that name and has the value `old`. */
async function following(names: readonly string[]) {
  const bench = await sourceBench()
  const source = storingSource(Object.fromEntries(names.map((name) => [name, 'old'])))
  const manager = bench.start({ kept: source })
  for (const name of names) await bench.create(manager, name, `kept:${name}`)
  source.asked.length = 0
  const setAll = (value: (typeof source.values)[string]): void => {
    for (const name of names) source.values[name] = value
  }
  const stale = () => manager.stale().map(({ secretId, code }) => `${secretId} ${code}`)
  return { ...bench, source, manager, setAll, stale }
}

describe('polling of a secret source', () => {
  it('reads each path once, and commits all changes together', async () => {
    const { clock, source, manager, create, setAll, steps } = await following(['cert', 'key'])
    await create(manager, 'copy', 'kept:cert')
    source.asked.length = 0
    setAll('new')
    await clock.advance(2 * ROUND_MS)
    expect([source.asked.sort(), steps]).toEqual([['cert', 'cert', 'key', 'key'], [['cert', 'copy', 'key']]])
  })

  it('if some paths fail, updates the other paths and reports each failure without a secret value', async () => {
    const { clock, source, manager, setAll, steps, stale } = await following(['a', 'b', 'c', 'd', 'e', 'f'])
    setAll('new')
    source.values['a'] = async () => await Promise.reject(new Error('heron'))
    Object.assign(source.values, { b: '', c: undefined, d: 'x'.repeat(MAX_SECRET_BYTES + 1) })
    await clock.advance(ROUND_MS)
    expect(steps).toEqual([['e', 'f']])
    expect(stale()).toEqual(['a SOURCE_FAILED', 'b SECRET_VALUE_SIZE', 'c SECRET_UNKNOWN', 'd SECRET_VALUE_SIZE'])
    expect(JSON.stringify(manager.stale())).not.toContain('heron')
  })

  it('a read that hangs on one path does not delay other paths, and times out after ten seconds', async () => {
    const hanging = Array.from({ length: 40 }, (_, at) => `hang${at}`)
    const { clock, source, setAll, has, stale } = await following([...hanging, 'well'])
    setAll(never)
    source.values['well'] = 'new'
    await clock.advance(ROUND_MS + 3000)
    expect([has('well', 'new'), stale()]).toEqual([true, []])
    await clock.advance(10_000)
    expect(stale()).toHaveLength(40)
  })

  it('a slow source does not delay another source', async () => {
    const { clock, start, create, has } = await sourceBench()
    const [slow, quick] = [storingSource({ db: 'old' }), storingSource({ db: 'old' })]
    const manager = start({ slow, quick })
    await create(manager, 'one', 'slow:db')
    await create(manager, 'two', 'quick:db')
    slow.values['db'] = never
    quick.values['db'] = 'new'
    await clock.advance(ROUND_MS)
    expect(has('two', 'new')).toBe(true)
  })

  it('an update that is too large for one log entry is split, but the secrets of one group (groupOf) stay in the same entry', async () => {
    const { clock, start, create, steps, faults } = await sourceBench()
    let value = 'old'
    const manager = start({
      kept: {
        read: never,
        groupOf: (path) => path.slice(0, -1),
        readGroup: async (paths) => await Promise.resolve(paths.map(() => secretOf(value))),
      },
    })
    for (const group of ['a', 'b', 'c'])
      for (const at of [1, 2]) await create(manager, `${group}${at}`, `kept:${group}${at}`)
    value = 'new'
    faults.maxUpdates = 3
    await clock.advance(ROUND_MS)
    expect(steps.map(String).sort()).toEqual(['a1,a2', 'b1,b2', 'c1,c2'])
  })

  it('reports a read-only state log as the cause of a failed update, and recovers when the state log is writable again', async () => {
    const { clock, faults, setAll, stale, has } = await following(['db'])
    setAll('new')
    faults.commit = async () => await Promise.reject(Object.assign(new Error('full'), { code: 'DISK_FULL' }))
    await clock.advance(ROUND_MS)
    expect(stale()).toEqual(['db DISK_FULL'])
    faults.commit = null
    await clock.advance(ROUND_MS)
    expect([stale(), has('db', 'new')]).toEqual([[], true])
  })

  it('creating a secret also updates the outdated secrets that the source puts in the same group (groupOf)', async () => {
    const { start, create, has } = await sourceBench()
    let value = 'old'
    const readGroup = async (paths: readonly string[]) => await Promise.resolve(paths.map(() => secretOf(value)))
    const manager = start({ kept: { read: never, groupOf: () => '', readGroup } })
    await create(manager, 'cert', 'kept:cert')
    value = 'new'
    await create(manager, 'key', 'kept:key')
    expect([has('cert', 'new'), has('key', 'new')]).toEqual([true, true])
  })
})

describe('a source that asks the manager to retry later', () => {
  it('the manager sends no request during the retry delay, and reads all paths immediately after the delay', async () => {
    const { clock, source, setAll, steps, stale } = await following(['a', 'b', 'c'])
    setAll(busy(5000))
    await clock.advance(ROUND_MS + 4999)
    expect(source.asked).toHaveLength(1)
    setAll('new')
    await clock.advance(1)
    expect([steps, stale()]).toEqual([[['a', 'b', 'c']], []])
  })

  it("during a long retry delay, creating a secret from the source fails, and the source's existing secrets are reported as stale", async () => {
    const { clock, source, manager, create, setAll, stale, has } = await following(['a', 'b'])
    setAll(busy(100_000))
    await clock.advance(ROUND_MS)
    setAll('new')
    await expect(create(manager, 'c', 'kept:a')).rejects.toThrow(/busy/)
    await clock.advance(99_000)
    expect([source.asked.length, stale()]).toEqual([1, ['a SOURCE_FAILED', 'b SOURCE_FAILED']])
    await clock.advance(ROUND_MS)
    expect([has('a', 'new'), has('b', 'new'), stale()]).toEqual([true, true, []])
  })

  it.each([0, 1000, 45_000])(
    'the manager still polls other paths while the source requests retry delays of %i ms for one path',
    async (ms) => {
      const { clock, source, has } = await following(['a', 'b'])
      Object.assign(source.values, { a: busy(ms), b: 'new' })
      await clock.advance(3 * ROUND_MS)
      expect(has('b', 'new')).toBe(true)
      expect(source.asked.length).toBeLessThan(30)
    },
  )
})

describe('the list of stale secrets', () => {
  it('the time since when a secret is stale is kept across a manager restart, and the list is empty after the source recovers', async () => {
    const { clock, source, manager, start, setAll, inspect, events } = await following(['db'])
    const { labels, updatedAt } = inspect('db') ?? {}
    source.values['db'] = ''
    await clock.advance(ROUND_MS)
    const cause = 'the value at the source is empty; correct it there'
    const expected = [{ secretId: 'db', code: 'SECRET_VALUE_SIZE', cause, since: clock.now() }]
    await clock.advance(3 * ROUND_MS)
    expect([manager.stale(), events.length]).toEqual([expected, 1])
    await manager.close()
    const again = start({ kept: source })
    expect(again.stale()).toEqual(expected)
    await clock.advance(ROUND_MS)
    expect(again.stale()).toEqual(expected)
    setAll('old')
    await clock.advance(ROUND_MS)
    expect([again.stale(), inspect('db')]).toEqual([[], expect.objectContaining({ labels, updatedAt })])
  })

  it('a source failure that one manager detects is immediately visible on the other managers', async () => {
    const { clock, source, manager, start, setAll } = await following(['db'])
    await clock.advance(ROUND_MS / 2)
    const other = start({ kept: source })
    await clock.advance(1)
    setAll('')
    await clock.advance(ROUND_MS / 2)
    expect([other.stale(), other.stale().length]).toEqual([manager.stale(), 1])
  })

  it('the state log does not keep growing while one manager fails to read a source and another manager succeeds', async () => {
    const { clock, manager, start, inspect } = await following(['db'])
    await clock.advance(ROUND_MS / 2)
    const without = start({})
    await clock.advance(ROUND_MS)
    const version = inspect('db')?.version
    await clock.advance(5 * ROUND_MS)
    expect([inspect('db')?.version, manager.stale()]).toEqual([version, []])
    expect(without.stale()[0]?.cause).toContain('without this source')
  })
})

describe('several managers that poll the same secret source', () => {
  it('a manager that reads an outdated replica of the source does not overwrite the new secret value with the old value', async () => {
    const { clock, start, setAll, steps, has } = await following(['db'])
    const late = storingSource({ db: 'old' })
    await clock.advance(ROUND_MS / 2)
    start({ kept: late })
    await clock.advance(1)
    setAll('new')
    await clock.advance(3 * ROUND_MS)
    late.values['db'] = 'new'
    await clock.advance(5 * ROUND_MS)
    expect([steps, has('db', 'new')]).toEqual([[['db']], true])
  })

  it('a manager does not overwrite a new secret value with an older value from a delayed response', async () => {
    const { clock, start, setAll, has } = await following(['db'])
    await clock.advance(ROUND_MS - 2000)
    const { signal } = new AbortController()
    start({ kept: storingSource({ db: async () => await clock.sleep(5000, { signal }).then(() => 'old') }) })
    setAll('new')
    await clock.advance(8000)
    expect(has('db', 'new')).toBe(true)
  })
})

import { memoryLog, type SealedLog } from 'leastwise/raftlog'
import { describe, expect, it, onTestFinished } from 'vitest'
import { manualClock } from '../../../../test/support/manual-clock.ts'
import type { ManagerKeys } from '../../../packages/manager/src/keys/manager-keys.ts'
import { createDispatcher } from '../../../packages/manager/src/operations/calls/dispatch.ts'
import type { OperationContext } from '../../../packages/manager/src/operations/operation-context.ts'
import { createSecretHandlers } from '../../../packages/manager/src/operations/secrets/secret-operations.ts'
import type { LogEngine } from '../../../packages/manager/src/ports/engine.ts'
import { createEraser, ERASE_AFTER_MS } from '../../../packages/manager/src/secrets/eraser.ts'
import { createExternalSources } from '../../../packages/manager/src/secrets/sources/external-sources.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'
import { createFileEngine } from '../../../packages/manager/src/stores/disk/file-engine.ts'
import { replaceEntriesWithSnapshot } from '../../../packages/manager/src/stores/shared/drop-entries.ts'
import { openSharedStore } from '../../../packages/manager/src/stores/shared/shared-store.ts'
import { createSecretWithId } from '../../cluster/support/cluster-support.ts'
import { testCluster } from '../../raftlog-etcd/etcd-support.ts'

async function holds(log: Pick<SealedLog, 'entries' | 'firstIndex' | 'loadSnapshot'>, value: string): Promise<boolean> {
  const parts = [Buffer.from((await log.loadSnapshot())?.data ?? [])]
  for await (const { data } of log.entries({ from: log.firstIndex })) parts.push(Buffer.from(data))
  return Buffer.concat(parts).includes(Buffer.from(value).toString('base64'))
}

function stopping(): AbortSignal {
  const stop = new AbortController()
  onTestFinished(() => {
    stop.abort()
  })
  return stop.signal
}

/** The operations on secrets of a manager that has just opened the log. */
async function start(log: SealedLog = memoryLog()) {
  const [store, clock, real] = [await openStore(log), manualClock(), createFileEngine(log, {} as ManagerKeys)]
  const seen = { erasures: 0, isFull: false, events: [] as string[] }
  let spentMs = 0
  const now = (): number => clock.now() + spentMs
  const engine: LogEngine = {
    ...real,
    erase: async (options) => {
      if (seen.isFull) throw Object.assign(new Error('full'), { code: 'DISK_FULL' })
      seen.erasures += 1
      spentMs += 500
      await real.erase(options)
    },
  }
  const eraser = createEraser({ store, engine, ...clock, now, announce: ({ event }) => void seen.events.push(event) })
  eraser.run(stopping()).catch(() => undefined)
  const sources = createExternalSources({}, { store, ...clock, announce: () => undefined }, stopping())
  const bound = { ...store, caller: { by: { kind: 'socket' } } }
  const context = { store: bound, eraser, sources, presence: { fleet: { held: () => [] } }, now: clock.now }
  const handlers = createSecretHandlers(context as unknown as OperationContext)
  const { find } = createDispatcher(handlers, () => Promise.resolve())
  const write = async (path: string, value: string, query: Record<string, string>) =>
    await find(path, { by: { kind: 'socket' } })!({
      query: new URLSearchParams(query),
      bytes: Uint8Array.from(Buffer.from(value)),
      isLocal: true,
    })
  const remove = async (secret: string) => await write('secret/rm', JSON.stringify({ secret }), {})
  return { log, store, clock, eraser, seen, write, remove }
}

describe('erasure of old secret values from the state log', () => {
  it('"secret rm", "secret create --replace" and "secret update --keep" erase the old value before returning', async () => {
    const { log, write, remove } = await start()
    await write('secret/create', 'first-value', { name: 'db' })
    expect(await holds(log, 'first-value')).toBe(true)
    await write('secret/create', 'second-value', { name: 'db', replace: 'true' })
    expect(await holds(log, 'first-value')).toBe(false)
    await write('secret/update', 'third-value', { secret: 'db', keep: '0' })
    expect(await holds(log, 'second-value')).toBe(false)
    await remove('db')
    expect(await holds(log, 'third-value')).toBe(false)
  })

  it('an old value that an update discards is erased in the background', async () => {
    const { log, clock, seen, write } = await start()
    await write('secret/create', 'first-value', { name: 'db' })
    for (const value of ['b', 'c', 'd', 'e']) await write('secret/update', value, { secret: 'db' })
    await clock.advance(4 * ERASE_AFTER_MS)
    expect([await holds(log, 'first-value'), seen.erasures]).toEqual([false, 1])
  })

  it.each(['time', 'flush', 'close'] as const)(
    'after many secrets are removed in quick succession, one batch erases all values that still await erasure (trigger: %s)',
    async (by) => {
      const { log, store, clock, eraser, seen, remove } = await start()
      const names = Array.from({ length: 20 }, (_, at) => `value-number-${at}`)
      await store.commit(() => names.map((name, at) => createSecretWithId(`s${at}`, name)))
      for (const name of names) await remove(name)
      expect([await holds(log, 'value-number-19'), seen.erasures]).toEqual([true, 5])
      await (by === 'time' ? clock.advance(2 * ERASE_AFTER_MS) : eraser[by]())
      expect([await holds(log, 'value-number-19'), seen.erasures]).toEqual([false, 6])
    },
  )

  it('a failed erasure is reported and retried later', async () => {
    const { log, clock, seen, write, remove } = await start()
    await write('secret/create', 'first-value', { name: 'db' })
    seen.isFull = true
    await expect(remove('db')).rejects.toThrowCode('ERASING_DELAYED')
    await clock.advance(ERASE_AFTER_MS)
    expect(seen.events).toEqual(['background-failed'])
    seen.isFull = false
    await clock.advance(ERASE_AFTER_MS)
    expect(await holds(log, 'first-value')).toBe(false)
  })

  it.each([false, true])(
    'an erasure that was pending at shutdown is done after the restart (snapshot: %s)',
    async (isKept) => {
      const log = memoryLog()
      const store = await openStore(log)
      await store.commit(() => [createSecretWithId('s1', 'first-value')])
      await store.commit(() => [{ part: 'secrets', command: { type: 'remove', id: 's1' } }])
      if (isKept) await log.saveSnapshot(await store.snapshot(0n))
      await (await start(log)).clock.advance(ERASE_AFTER_MS)
      expect(await holds(log, 'first-value')).toBe(false)
    },
  )

  it('a manager erases a value that an earlier process has removed as soon as it starts', async () => {
    const log = memoryLog()
    const store = await openStore(log)
    await store.commit(() => [createSecretWithId('s1', 'first-value')])
    await store.commit(() => [{ part: 'secrets', command: { type: 'remove', id: 's1' } }])
    await start(log)
    await expect.poll(async () => await holds(log, 'first-value')).toBe(false)
  })

  it('a manager drops the entries that an earlier process has left before its snapshot', async () => {
    const log = memoryLog()
    const store = await openStore(log)
    await store.commit(() => [createSecretWithId('s1', 'first-value')])
    await log.saveSnapshot(await store.snapshot(0n))
    const work = { store, issuing: { issueAll: async () => undefined } }
    createFileEngine(log, {} as ManagerKeys)
      .background(work as never, { signal: stopping() })
      .catch(() => undefined)
    await expect.poll(() => log.firstIndex).toBe(2n)
  })

  it('a value is erased from the shared log even if two managers erase at the same time', async () => {
    const [cluster, signal] = [testCluster(), stopping()]
    const first = await cluster.create('a')
    const managers = await Promise.all(
      [first, await cluster.open('a')].map(async (log, at) => {
        const store = await openSharedStore(log, { signal, fail: () => undefined })
        await store.commit(() => [
          createSecretWithId(`s${at}`, `gone-value-${at}`),
          createSecretWithId(`k${at}`, `kept-${at}`),
        ])
        return { log, store }
      }),
    )
    expect(await holds(first, 'gone-value-0')).toBe(true)
    await Promise.all(
      managers.map(async ({ log, store }, at) => {
        await store.commit(() => [{ part: 'secrets', command: { type: 'remove', id: `s${at}` } }])
        await replaceEntriesWithSnapshot(log, store.snapshot, signal)
      }),
    )
    await first.refresh()
    const values = ['gone-value-0', 'gone-value-1', 'kept-0', 'kept-1']
    expect(await Promise.all(values.map(async (value) => await holds(first, value)))).toEqual([
      false,
      false,
      true,
      true,
    ])
  })
})

import { AsyncLocalStorage } from 'node:async_hooks'
import { generateKeyPairSync } from 'node:crypto'
import { createManualClock, type Store, systemClock } from 'leastwise/identity/node'
import { memoryAnchor } from 'leastwise/raftlog/parts'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { StoredRecord } from '../../../../blocks/storage/src/stores/store.ts'
import { testStore } from '../../../../test/support/test-store.ts'
import { until } from '../../../../test/support/until.ts'
import { replicasIn, secretNames, untilReady } from '../../support/replicas.ts'

function setUp() {
  const table = testStore()
  const store = { read: vi.fn(table.store.read), append: vi.fn(table.store.append), trim: vi.fn(table.store.trim) }
  return { ...table, real: table.store, store, ...replicasIn({ options: () => ({ store }) }) }
}

/** Lets the manager's timers run ten times as fast. */
function hurry(): void {
  const { sleep } = systemClock
  const [beganAt, ranMs] = [Date.now(), performance.now()]
  vi.spyOn(systemClock, 'sleep').mockImplementation(async (ms, options) => await sleep(ms / 10, options))
  vi.spyOn(systemClock, 'now').mockImplementation(() => beganAt + 10 * (Date.now() - beganAt))
  vi.spyOn(systemClock as Required<typeof systemClock>, 'monotonic').mockImplementation(
    () => ranMs + 10 * (performance.now() - ranMs),
  )
  onTestFinished(() => void vi.restoreAllMocks())
}

/**
 * Like `hurry`, for managers that open after this call. The returned function also speeds up the waits that have begun.
 * Otherwise a lease would expire while its renewal still waits in real time.
 */
function prepareToHurry(): () => void {
  const clock = createManualClock()
  let stepMs = 10
  const ticks = setInterval(() => void clock.advance(stepMs), 10)
  vi.spyOn(systemClock, 'sleep').mockImplementation(clock.sleep)
  vi.spyOn(systemClock, 'now').mockImplementation(clock.now)
  vi.spyOn(systemClock as Required<typeof systemClock>, 'monotonic').mockImplementation(clock.now)
  onTestFinished(() => {
    clearInterval(ticks)
    vi.restoreAllMocks()
  })
  return () => {
    stepMs = 100
  }
}

/** Lets the appends of a change time out. Returns a function that lets the last of them reach the database. */
async function timeOut(
  { store, real }: ReturnType<typeof setUp>,
  change: () => Promise<unknown>,
  firstFailure = 'Query read timeout',
): Promise<() => Promise<void>> {
  const late: Parameters<Store['append']>[] = []
  const isChange = (record: Uint8Array): boolean => Buffer.from(record).includes('/head')
  store.append.mockImplementation(async (...call) => {
    if (isChange(call[2])) late.push(call)
    if (late.length === 0) return await real.append(...call)
    throw new Error(late.length === 1 ? firstFailure : 'Query read timeout')
  })
  hurry()
  await expect(change()).rejects.toThrowCode('APPEND_UNKNOWN')
  // A heartbeat would take the index of the late record.
  store.append.mockImplementation(
    async (...call) => await (isChange(call[2]) ? real.append(...call) : Promise.reject(new Error('no route'))),
  )
  return async () => {
    await real.append(...late.at(-1)!)
    store.append.mockImplementation(real.append)
  }
}

describe('a manager in the database of its host', () => {
  it('calls the store and the anchor in the async context of its opening, and never in that of a caller', async () => {
    const { open, real, joinWorker } = setUp()
    const [context, seen] = [new AsyncLocalStorage<string>(), new Set<string | undefined>()]
    const noting = <Methods extends object>(methods: Methods): Methods =>
      Object.fromEntries(
        Object.entries(methods).map(([name, method]: [string, (...given: unknown[]) => unknown]) => [
          name,
          (...given: unknown[]) => {
            seen.add(context.getStore())
            return method(...given)
          },
        ]),
      ) as Methods
    const manager = await context.run('opening', open, { store: noting(real), anchor: noting(memoryAnchor()) })
    await context.run('transaction', async () => {
      await manager.secrets.create({ name: 'db', value: 'heron' })
      await manager.secrets.remove('db')
      await manager.nodes.evict((await joinWorker(manager)).id)
      await manager.status()
      await manager.close()
    })
    expect([...seen]).toEqual(['opening'])
  })

  it('gives APPEND_UNKNOWN for a stored change whose answer is lost, if the next read is damaged', async () => {
    const { open, store, real } = setUp()
    const manager = await open()
    const cut = ({ index, record }: StoredRecord): StoredRecord => ({ index, record: record.subarray(0, 20) })
    store.append.mockImplementation(async (...call) => {
      const isStored = await real.append(...call)
      if (!Buffer.from(call[2]).includes('/head')) return isStored
      store.read.mockImplementation(async (...read) => (await real.read(...read)).map(cut))
      throw new Error('Query read timeout')
    })
    await expect(manager.secrets.create({ name: 'db', value: 'heron' })).rejects.toThrowCode('APPEND_UNKNOWN')
  })

  it('goes on and starts again after the loss of a test write', async () => {
    const { open, save, rows } = setUp()
    const manager = await open()
    await manager.secrets.create({ name: 'db', value: 'heron' })
    for await (const { event } of manager.events()) if (event === 'leading') break
    const lose = async (): Promise<boolean> => {
      const [restore, { length }] = [save(), rows.get('manager')!]
      await manager.status()
      const added = rows.get('manager')!.slice(length)
      const isProbe = added.length > 0 && added.every(({ record }) => Buffer.from(record).includes('write-probe'))
      if (isProbe) restore()
      return isProbe
    }
    await until('a lost test write', lose)
    await manager.secrets.create({ name: 'mail', value: 'egret' })
    await manager.close()
    expect(secretNames(await open())).toEqual(['db', 'mail'])
  })

  it('starts while another replica takes the index of its first write, and trims it', async () => {
    const { open, real } = setUp()
    const running = await open()
    const append = vi.fn(real.append).mockImplementationOnce(async (...call) => {
      for (const name of ['db', 'mail']) {
        await running.secrets.create({ name, value: 'heron' })
        await running.secrets.remove(name)
      }
      return await real.append(...call)
    })
    const starting = await open({ store: { ...real, append } })
    await starting.secrets.create({ name: 'web', value: 'egret' })
    expect(secretNames(starting)).toEqual(['web'])
  })

  it('stops if a lost eviction is covered by the snapshot of a new process', async () => {
    const { open, real, save, joinWorker } = setUp()
    let isCutOff = false
    const read: Store['read'] = async (...given) =>
      await (isCutOff ? Promise.reject(new Error('no route')) : real.read(...given))
    const manager = await open({ store: { ...real, read } })
    await manager.secrets.create({ name: 'db', value: 'heron' })
    const node = await joinWorker(manager)
    await node.close()
    const restore = save()
    await manager.nodes.evict(node.id)
    for (let count = 0; count < 30; count += 1) await manager.status()
    isCutOff = true
    await manager.sync().catch(() => undefined)
    restore()
    await (await open()).secrets.remove('db')
    isCutOff = false
    await expect(manager.closed).rejects.toThrowCode('LOG_ROLLED_BACK')
  })

  it('fails all waiting calls together while the store is silent, and works again afterwards', async () => {
    const { open, store, real } = setUp()
    const manager = await open()
    store.read.mockImplementation(async () => await new Promise(() => undefined))
    void manager.sync().catch(() => undefined)
    await until('an unanswered read', () => store.read.mock.settledResults.at(-1)?.type === 'incomplete')
    await systemClock.sleep(1100, new AbortController())
    hurry()
    const codes: unknown[] = []
    for (const name of ['a', 'b', 'c']) {
      manager.secrets.create({ name, value: 'x' }).catch((error: unknown) => codes.push(Object(error)))
      await systemClock.sleep(1000, new AbortController())
    }
    await until('the first failure', () => codes.length > 0)
    expect(codes).toHaveLength(3)
    expect(codes).toMatchObject(codes.map(() => ({ code: 'ETCD_UNREACHABLE' })))
    store.read.mockImplementation(real.read)
    await until('an answer', async () => (await manager.sync().catch(() => false)) !== false)
    expect(secretNames(manager)).toEqual([])
  })

  it('names the reason of a refused write in the message and in status, with no word of etcd', async () => {
    const { open, store } = setUp()
    const manager = await open()
    const cause = new Error('cannot execute INSERT in a read-only transaction')
    store.append.mockRejectedValue(new Error('Failed query: insert into records values ($1)\nparams: 1,2', { cause }))
    const { conditions } = await manager.status()
    expect(conditions).toMatchObject([
      { kind: 'log-unwritable', reason: expect.stringContaining(cause.message) as string },
    ])
    hurry()
    const error = (await manager.tokens.create({ role: 'worker' }).catch((thrown: unknown) => thrown)) as Error
    expect(error).toMatchObject({ code: 'APPEND_UNKNOWN', message: expect.stringContaining(cause.message) as string })
    expect(`${error.message} ${conditions?.[0]?.reason}`).not.toMatch(/etcd|insert into/i)
  })

  it('removes a secret whose write has timed out, and arrives late', async () => {
    const { open, store, real } = setUp()
    const manager = await open()
    const late: Parameters<Store['append']>[] = []
    store.append.mockImplementation(async (...call) => {
      if (call[2].length > 20_000) late.push(call)
      return await (late.length > 0 ? Promise.reject(new Error('Query read timeout')) : real.append(...call))
    })
    hurry()
    await expect(manager.secrets.create({ name: 'db', value: 'x'.repeat(20_000) })).rejects.toThrowCode(
      'APPEND_UNKNOWN',
    )
    // The late record arrives just before the next one.
    store.append.mockImplementation(async (...call) => {
      await real.append(...late[0]!)
      return await real.append(...call)
    })
    await manager.secrets.remove('db')
    expect(secretNames(await open())).toEqual([])
  })

  it.each(['Query read timeout', 'cannot execute INSERT in a read-only transaction'])(
    'keeps a secret that is created again after its removal has timed out, with the first failure: %s',
    async (first) => {
      const table = setUp()
      const [manager, secret] = [await table.open(), { name: 'db', value: 'heron' }]
      await manager.secrets.create(secret)
      const arrive = await timeOut(table, async () => await manager.secrets.remove('db'), first)
      await manager.secrets.create(secret)
      await arrive()
      await manager.sync()
      expect(secretNames(manager)).toEqual(['db'])
    },
  )

  it('gets no join rule from a late write after a removal has found none', async () => {
    const table = setUp()
    const manager = await table.open()
    const jwk = generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ format: 'jwk' })
    const keys = JSON.stringify({ keys: [{ ...jwk, kid: 'one' }] })
    const rule = { name: 'ci', issuer: 'https://issuer.example', claims: { sub: 'job' }, zone: 'ci', keys }
    const arrive = await timeOut(table, async () => await manager.joinRules.create(rule))
    await expect(manager.joinRules.remove('ci')).rejects.toThrowCode('JOIN_RULE_UNKNOWN')
    await arrive()
    await manager.sync()
    expect(manager.joinRules.list()).toEqual([])
  })

  it('keeps its node, and refuses wrong calls, while the database is full', async () => {
    const { open, store, joinWorker } = setUp()
    const manager = await open()
    const node = await joinWorker(manager)
    store.append.mockRejectedValue(Object.assign(new Error('could not extend file'), { code: '53100' }))
    hurry()
    await expect(manager.secrets.create({ name: 'db', value: 'x' })).rejects.toThrow('53100')
    await expect(manager.secrets.remove('db')).rejects.toThrowCode('NOT_FOUND')
    expect(manager.nodes.inspect(node.id).state).toBe('ready')
  })

  it('warns of a failing trim, until a trim succeeds', async () => {
    const { open, store, real } = setUp()
    const manager = await open()
    const warnings = async () => (await manager.status()).cluster?.warnings
    for (const name of ['a', 'b']) await manager.secrets.create({ name, value: 'x' })
    store.trim.mockRejectedValue(new Error('permission denied'))
    await expect(manager.secrets.remove('a')).rejects.toThrowCode('ERASING_DELAYED')
    const some = ['store.trim has failed (permission denied)']
    expect(await warnings()).toContainEqual({ kind: 'trim-failing', count: 1, some })
    store.trim.mockImplementation(real.trim)
    await manager.secrets.remove('b')
    expect(await warnings()).toEqual([])
  })

  it('warns of a wrong pollMs, and opens', async () => {
    const { open, store } = setUp()
    const warning = vi.spyOn(process, 'emitWarning').mockReturnValue()
    onTestFinished(() => warning.mockRestore())
    await open({ store: { ...store, pollMs: 0 } })
    expect(warning).toHaveBeenCalledWith(expect.stringContaining('pollMs'), { code: 'LEASTWISE_IGNORED' })
  })

  it('goes on when the transaction of its opening has ended', async () => {
    const { open, store, real } = setUp()
    const [context, first] = [new AsyncLocalStorage<{ hasEnded: boolean }>(), { hasEnded: false }]
    const database = (): typeof real => {
      if (context.getStore()?.hasEnded === true) throw new Error('the transaction has ended')
      return real
    }
    store.read.mockImplementation(async (...given) => await database().read(...given))
    store.append.mockImplementation(async (...given) => await database().append(...given))
    const manager = await context.run(first, open)
    first.hasEnded = true
    await manager.secrets.create({ name: 'db', value: 'heron' })
    expect(secretNames(manager)).toEqual(['db'])
  })

  it('with a long pollMs, raises no alarm for a worker at another replica, and makes no routine calls', async () => {
    const speedUp = prepareToHurry()
    const { open, store, real, joinWorker } = setUp()
    const [quiet, other] = [await open({ store: { ...store, pollMs: 30_000 } }), await open({ store: real })]
    const events: string[] = []
    void (async () => {
      for await (const { event } of quiet.events()) events.push(event)
    })().catch(() => undefined)
    await quiet.sync()
    const node = await joinWorker(other)
    speedUp()
    await untilReady(quiet, node)
    store.read.mockClear()
    store.append.mockClear()
    await until('two heartbeats', () => store.append.mock.calls.length >= 2)
    // Without pollMs, this minute has over 200 reads.
    expect(store.read.mock.calls.length).toBeLessThan(20)
    expect(events).not.toContain('condition-began')
  })
})

import { AsyncLocalStorage } from 'node:async_hooks'
import { memoryStore, openCa, type Store } from 'leastwise/identity/node'
import { openJournal } from 'leastwise/raftlog/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'

type Opened = AsyncDisposable & { readonly change: () => Promise<unknown> }

const withChange = (opened: AsyncDisposable, change: Opened['change']): Opened => ({
  change,
  [Symbol.asyncDispose]: async () => await opened[Symbol.asyncDispose](),
})

const USERS: Record<string, (store: Store) => Promise<Opened>> = {
  'a CA': async (store) => {
    const ca = await openCa({ store })
    return withChange(ca, async () => await ca.nodes())
  },
  'join tokens': async (store) => {
    await using ca = await openCa({ store: memoryStore() })
    const tokens = await openJoinTokens({ store, trustBundle: ca.trustBundle })
    return withChange(tokens, async () => await tokens.create({ role: 'worker' }))
  },
  'a journal': async (store) => {
    const rules = { initial: 0, evolve: (sum: number, added: number) => sum + added }
    const journal = await openJournal({ store, unlockKey: generateUnlockKey(), ...rules })
    return withChange(journal, async () => await journal.append(1))
  },
}

afterEach(() => void vi.useRealTimers())

describe.each(Object.entries(USERS))('%s in the database of the host', (_, open) => {
  function setUp() {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    const real = memoryStore()
    const read = vi.fn(real.read)
    return { real, read, store: { ...real, read } }
  }
  const never = async (): Promise<never> => await new Promise(() => undefined)

  it('calls the store in the async context of the opening', async () => {
    const { real, read, store } = setUp()
    const [context, seen] = [new AsyncLocalStorage<string>(), new Set<string | undefined>()]
    read.mockImplementation(async (...given) => {
      seen.add(context.getStore())
      return await real.read(...given)
    })
    await using opened = await context.run('opening', open, store)
    await context.run('transaction', opened.change)
    expect([...seen]).toEqual(['opening'])
  })

  it('goes on outside any transaction when that of the opening has ended', async () => {
    const { real, read, store } = setUp()
    const [context, seen] = [new AsyncLocalStorage<{ hasEnded: boolean }>(), new Set<unknown>()]
    read.mockImplementation(async (...given) => {
      if (context.getStore()?.hasEnded === true) throw new Error('the transaction has ended')
      seen.add(context.getStore())
      return await real.read(...given)
    })
    const first = { hasEnded: false }
    await using opened = await context.run(first, open, store)
    first.hasEnded = true
    await context.run({ hasEnded: false }, opened.change)
    expect([...seen]).toEqual([first, undefined])
  })

  it('stays with the tenant of the opening while its database is down', async () => {
    const { real, read, store } = setUp()
    const [context, other] = [new AsyncLocalStorage<{ isDown: boolean }>(), memoryStore()]
    await using _ofOther = await open(other)
    read.mockImplementation(async (name, from) => {
      if (context.getStore()?.isDown === true) throw new Error('down')
      return await (context.getStore() === undefined ? other : real).read(name, from)
    })
    const tenant = { isDown: false }
    await using opened = await context.run(tenant, open, store)
    tenant.isDown = true
    await expect(opened.change()).rejects.toThrowCode('STORE_FAILED')
    tenant.isDown = false
    await opened.change()
  })

  it('takes a proxy that has a function for every name', async () => {
    const { real, read } = setUp()
    const methods = { ...real, read } as unknown as Record<string | symbol, (...given: unknown[]) => unknown>
    const get =
      (_target: object, name: string | symbol) =>
      (...given: unknown[]) =>
        methods[name]!(...given)
    await using opened = await open(new Proxy<Store>(real, { get }))
    await opened.change()
    expect(read).toHaveBeenCalled()
  })

  it('reads at the pace of pollMs, and warns of a wrong one', async () => {
    const { read, store } = setUp()
    const warning = vi.spyOn(process, 'emitWarning').mockReturnValue()
    onTestFinished(() => warning.mockRestore())
    for (const pollMs of [0, 0.5, 60_001]) {
      await using _other = await open({ ...memoryStore(), pollMs })
      expect(warning).toHaveBeenLastCalledWith(expect.stringContaining('pollMs'), { code: 'LEASTWISE_IGNORED' })
      warning.mockClear()
    }
    await using _opened = await open({ ...store, pollMs: 5000 })
    read.mockClear()
    await vi.advanceTimersByTimeAsync(21_000)
    expect(read).toHaveBeenCalledTimes(4)
  })

  it('fails all waiting calls within 40 seconds while the store is silent, and none for one lost answer', async () => {
    const { real, read, store } = setUp()
    // After a failure of this test, `close` would wait for a timer that never fires.
    const opened = await open(store)
    using warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    read.mockImplementation(never)
    const errors: unknown[] = []
    for (let count = 0; count < 4; count += 1) {
      await vi.advanceTimersByTimeAsync(count === 3 ? 35_000 : 1000)
      opened.change().catch((error: unknown) => errors.push(error))
    }
    await vi.advanceTimersByTimeAsync(2500)
    expect(errors).toMatchObject(Array.from({ length: 4 }, () => ({ code: 'STORE_FAILED' })))
    expect(warn.mock.calls).toMatchObject([[{ code: 'STORE_FAILED' }]])
    read.mockImplementation(real.read).mockImplementationOnce(never)
    await vi.advanceTimersByTimeAsync(1000)
    await Promise.all([opened.change(), vi.advanceTimersByTimeAsync(30_000)])
    await opened[Symbol.asyncDispose]()
  })

  it("names the driver's reason behind the query of an ORM", async () => {
    const { read, store } = setUp()
    await using opened = await open(store)
    read.mockRejectedValueOnce(new Error('Failed query: select 1', { cause: new Error('too many connections') }))
    await expect(opened.change()).rejects.toThrow('store.read has failed (too many connections)')
  })
})

import { generateUnlockKey } from 'leastwise/tokens/node'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import {
  buildPureExample,
  memoryRowStore,
  type PureExample,
  type RowStore,
  type SharedState,
} from '../support/pure-example.ts'

const [KEY, NEXT_KEY] = [generateUnlockKey(), generateUnlockKey()]

let example: PureExample
beforeAll(async () => {
  example = await buildPureExample()
})
afterAll(() => example.remove())

let caCount = 0
const createCa = async () => ({ clusterId: 'cluster', root: `root ${++caCount}`, rootKey: 'the key of the root' })
const open = (store: RowStore, unlockKey: string | readonly string[] = KEY): Promise<SharedState> =>
  example.openState(store, unlockKey, createCa)
const setNote = (server: SharedState, note: unknown): Promise<unknown> =>
  server.commit((state) => (state['note'] = note))
const noteOf = async (server: SharedState): Promise<unknown> => (await server.read())['note']

describe('state.ts of examples/pure-cluster', () => {
  it('gives two first starts the same CA', async () => {
    const store = memoryRowStore()
    const [a, b] = await Promise.all([open(store), open(store)])
    expect((await a.read())['root']).toBe((await b.read())['root'])
  })

  it('refuses a store that ignores the version, and keeps its data', async () => {
    const store = memoryRowStore()
    await setNote(await open(store), 'kept')
    const replace: RowStore['replace'] = async (_version, row) => await store.replace(await store.version(), row)
    await expect(open({ ...store, replace })).rejects.toThrow('ignores the version')
    expect(await noteOf(await open(store))).toBe('kept')
  })

  it('stores a change only once if the store writes and returns false', async () => {
    const store = memoryRowStore()
    const replace: RowStore['replace'] = (version, row) => store.replace(version, row).then(() => false)
    const server = await open({ ...store, replace })
    using _withoutPauses = vi.spyOn(Math, 'random').mockReturnValue(0)
    const counting = server.commit((state) => (state['note'] = Number(state['note'] ?? 0) + 1))
    await expect(counting).rejects.toThrow('has written the row')
    expect(await noteOf(server)).toBe(1)
  })

  it('names the wrong method of a store at the first start', async () => {
    const store = memoryRowStore()
    const version = store.load as unknown as RowStore['version']
    await expect(open({ ...store, version })).rejects.toThrow('`version` must return the text')
    const replace: RowStore['replace'] = (_version, row) => store.replace(row.version, row)
    await expect(open({ ...store, replace })).rejects.toThrow('`replace` has not written')
  })

  it('gives up after 50 refused writes', async () => {
    const replace = vi.fn<RowStore['replace']>(async () => false)
    const store = memoryRowStore()
    await open(store)
    const server = await open({ ...store, replace })
    replace.mockClear()
    using _withoutPauses = vi.spyOn(Math, 'random').mockReturnValue(0)
    await expect(setNote(server, 'never')).rejects.toThrow('never returns true')
    expect(replace).toHaveBeenCalledTimes(50)
  })

  it('does not write an unchanged state', async () => {
    const store = memoryRowStore()
    const server = await open(store)
    await setNote(server, 'same')
    const version = await store.version()
    await setNote(server, 'same')
    expect(await store.version()).toBe(version)
  })

  it('throws at a change outside of commit, also of a nested field', async () => {
    const server = await open(memoryRowStore())
    await server.commit((state) => (state.members['one'] = { name: 'old' }))
    const state = await server.read()
    expect(() => (state.members['one']!.name = 'new')).toThrow(TypeError)
    expect(() => (state['note'] = 'new')).toThrow(TypeError)
  })

  it('shows the writer what the database has', async () => {
    const server = await open(memoryRowStore())
    await setNote(server, new Date(0))
    expect(await noteOf(server)).toBe('1970-01-01T00:00:00.000Z')
  })

  it('refuses a commit inside of a commit, and stores the next change', async () => {
    const server = await open(memoryRowStore())
    await expect(server.commit(async () => await setNote(server, 'nested'))).rejects.toThrow('must not call commit')
    await setNote(server, 'next')
    expect(await noteOf(server)).toBe('next')
  })

  it('runs an async change again if another server writes while it waits', async () => {
    const store = memoryRowStore()
    const [server, other] = [await open(store), await open(store)]
    const wait = vi.fn(async (): Promise<unknown> => null).mockImplementationOnce(() => setNote(other, 'first'))
    await server.commit(async (state) => {
      await wait()
      state['note'] = [state['note'], 'second']
    })
    expect(await noteOf(other)).toEqual(['first', 'second'])
  })

  it('keeps nothing of an async change that fails', async () => {
    const server = await open(memoryRowStore())
    const failing = server.commit(async (state) => {
      state['note'] = 'half'
      await Promise.reject(new Error('no signature'))
    })
    await expect(failing).rejects.toThrow('no signature')
    expect(await noteOf(server)).toBeUndefined()
  })

  it('does not load its own write, and shares no object with the caller', async () => {
    const store = memoryRowStore()
    const load = vi.fn(store.load)
    const server = await open({ ...store, load })
    load.mockClear()
    const note = ['stored']
    await setNote(server, note)
    note.push('not stored')
    expect(await noteOf(server)).toEqual(['stored'])
    expect(load).not.toHaveBeenCalled()
  })

  it('loads a changed row once for concurrent requests, and again after a failed load', async () => {
    const store = memoryRowStore()
    const load = vi.fn(store.load)
    const server = await open({ ...store, load })
    await setNote(await open(store), 'new')
    load.mockClear().mockRejectedValueOnce(new Error('the connection was reset'))
    await expect(server.read()).rejects.toThrow('reset')
    expect(await Promise.all([noteOf(server), noteOf(server), noteOf(server)])).toEqual(['new', 'new', 'new'])
    expect(load).toHaveBeenCalledTimes(2)
  })

  it('sees a restore, after a write has come between its two queries', async () => {
    const store = memoryRowStore()
    const load = vi.fn(store.load)
    const [reader, writer] = [await open({ ...store, load }), await open(store)]
    await setNote(writer, 'in the backup')
    const backup = await store.load()
    load.mockImplementationOnce(async () => {
      await setNote(writer, 'after the backup')
      return await store.load()
    })
    expect(await noteOf(reader)).toBe('after the backup')
    await store.replace(await store.version(), backup)
    expect(await noteOf(reader)).toBe('in the backup')
  })

  it('opens only with the next unlock key after relock', async () => {
    const store = memoryRowStore()
    await setNote(await open(store), 'kept')
    await (await open(store, [NEXT_KEY, KEY])).relock()
    expect(await noteOf(await open(store, NEXT_KEY))).toBe('kept')
    await expect(open(store)).rejects.toMatchObject({ code: 'KEYS_WRONG' })
  })
})

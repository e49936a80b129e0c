import { readdirSync } from 'node:fs'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { type BlockEvent, memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openJournal } from 'leastwise/raftlog/node'
import { describe, expect, it, vi } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'
import { collectWarnings } from '../../../support/warnings.ts'
import { closedAtEnd } from '../../machine/support.ts'
import { newKey, openTable, spiedStore } from './support.ts'

const [FORMER, NEXT] = [newKey('A'), newKey('B')]
type Options = Parameters<typeof openTable>[0]

describe.each<[string, () => Promise<(options: Options) => Promise<{ readonly close: () => Promise<void> }>>]>([
  ['ca', async () => openCa],
  [
    'identity',
    async () => {
      const ca = closedAtEnd(await openCa({ store: memoryStore() }))
      return async (options) => await openIdentity({ ...options, ca })
    },
  ],
  [
    'journal',
    async () => async (options) =>
      await openJournal({ ...(options as { directory: string }), initial: 0, evolve: () => 1 }),
  ],
])('a start of the block "%s"', (name, prepare) => {
  it.each(['directory', 'store'])('with a pair of keys retires the former key in a %s', async (kind) => {
    const [open, place] = [await prepare(), kind === 'store' ? { store: memoryStore() } : { directory: tempDir() }]
    const changes: unknown[] = []
    for (const [start, unlockKey] of [FORMER, [NEXT, FORMER], [NEXT, FORMER]].entries()) {
      const onEvent = (event: BlockEvent): void => {
        if (event.event === 'changed' && event.operation === 'autolock/rotate') changes.push(start, event.targets)
      }
      await (await open({ ...place, unlockKey, onEvent })).close()
    }
    await expect(open({ ...place, unlockKey: FORMER })).rejects.toHaveProperty('code', expect.stringContaining('WRONG'))
    await expect(open({ ...place, unlockKey: FORMER })).rejects.toThrow('[next, previous]')
    expect(changes).toEqual([1, [{ kind: 'block', name }]])
  })

  it.each(['directory', 'store'])('creates nothing with an undefined key, but opens a stored %s', async (kind) => {
    const [open, parent, { store, bytes }] = [await prepare(), tempDir(), spiedStore()]
    const place = kind === 'store' ? { store } : { directory: `${parent}/new/state` }
    const unset = { ...place, unlockKey: undefined as never }
    await expect(open(unset)).rejects.toThrow(TypeError)
    await expect(open(unset)).rejects.toThrow('unlockKey is undefined')
    expect([readdirSync(parent), bytes().length]).toEqual([[], 0])
    await (await open(place)).close()
    await (await open(unset)).close()
  })

  it.each([0, 1])('warns only on a store without trim: %i warnings', async (count) => {
    const [open, whole, warnings] = [await prepare(), memoryStore(), collectWarnings('')]
    const store = count === 0 ? whole : { read: whole.read, append: whole.append }
    for (const unlockKey of [FORMER, [NEXT, FORMER]]) await (await open({ store, unlockKey })).close()
    expect(
      warnings().filter((text) => text.includes(`no method trim, so the older records of "${name}"`)),
    ).toHaveLength(count)
  })
})

describe('a running block with a pair of keys', () => {
  it('reports each change to its other key once, and gives no warning', async () => {
    const [{ store }, warnings, onEvent] = [spiedStore(), collectWarnings(), vi.fn()]
    const server = await openTable({ store, unlockKey: [NEXT, FORMER], onEvent })
    const other = await openTable({ store, unlockKey: NEXT })
    const counts: number[] = []
    for (const unlockKey of [NEXT, FORMER, FORMER, NEXT]) {
      await other.lock({ unlockKey })
      await server.sync()
      await nextTurn()
      counts.push(onEvent.mock.calls.length)
    }
    expect([counts, warnings()]).toEqual([[0, 1, 1, 2], []])
    expect(onEvent).toHaveBeenLastCalledWith(
      expect.objectContaining({ operation: 'autolock/rotate', targets: [{ kind: 'block', name: 'tokens' }] }),
    )
  })

  it('reports the change in a journal too', async () => {
    const [shared, onEvent] = [{ store: memoryStore(), initial: 0, evolve: () => 1 }, vi.fn()]
    await using journal = await openJournal({ ...shared, unlockKey: [FORMER, NEXT], onEvent })
    await (await openJournal({ ...shared, unlockKey: [NEXT, FORMER] })).close()
    await journal.sync()
    expect(onEvent).toHaveBeenCalledExactlyOnceWith(
      expect.objectContaining({ operation: 'autolock/rotate', targets: [{ kind: 'block', name: 'journal' }] }),
    )
  })

  it('refuses the former key after its own lock', async () => {
    const { store } = spiedStore()
    const server = await openTable({ store, unlockKey: [NEXT, FORMER] })
    await server.lock({ unlockKey: NEXT })
    await openTable({ store, unlockKey: [FORMER, NEXT] })
    await expect(server.set('a')).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
  })
})

it('the errors of a half-locked directory name the block that is locked, and the one that is not', async () => {
  const directory = tempDir()
  await (await openTable({ directory })).close()
  await (await openCa({ directory, unlockKey: NEXT })).close()
  await expect(openTable({ directory, unlockKey: NEXT })).rejects.toThrow(`"tokens" in ${directory} is not locked`)
  await expect(openCa({ directory })).rejects.toThrow(`"ca" in ${directory} is locked`)
})

it.each(['directory', 'store'])(
  "a CA that began without a key in a %s says that the root's key was readable",
  async (kind) => {
    const place = kind === 'store' ? { store: memoryStore() } : { directory: tempDir() }
    await (await openCa(place)).close()
    const opening = openCa({ ...place, unlockKey: NEXT })
    await expect(opening).rejects.toThrowCode('NOT_LOCKED')
    await expect(opening).rejects.toThrow("the root's key was stored unencrypted")
  },
)

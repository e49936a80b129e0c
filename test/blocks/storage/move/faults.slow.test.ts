import { randomUUID } from 'node:crypto'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { IdentityError } from 'leastwise/identity'
import { openCa, type Store } from 'leastwise/identity/node'
import { moveBlocks } from 'leastwise/stores'
import { openJoinTokens } from 'leastwise/tokens/node'
import { beforeEach, describe, expect, it } from 'vitest'
import { moveAll, reopenAll } from '../../../../blocks/storage/src/move/move-steps.ts'
import type { Side } from '../../../../blocks/storage/src/move/side.ts'
import { requires } from '../../../support/probes.ts'
import { recordFlushes } from '../../../support/recorded-flushes.ts'
import { collectWarnings } from '../../../support/warnings.ts'
import { newGrant } from '../../machine/support.ts'
import {
  beforeAppend,
  bytesAt,
  contentAt,
  contentOf,
  fullAt,
  move,
  NAMES,
  NEW,
  openServer,
  populate,
  reopen,
  unlockKey,
  work,
} from './support.ts'

beforeEach(() => void collectWarnings())

const reservation = (name: string, id: string = randomUUID()): string => `leastwise-${name} 4 reserved ${id}\n`

async function appendTo({ store }: { readonly store: Store }, name: string, record: Uint8Array): Promise<void> {
  await store.append(name, ((await store.read(name, 0)).at(-1)?.index ?? -1) + 1, record)
}

describe('moveBlocks beside other writers', () => {
  it('takes each change that a forgotten server has acknowledged, and fences that server for good', async () => {
    const [from, to] = [NEW.store(), NEW.store()]
    await using server = await openServer(from)
    let [content, races] = ['', 0]
    const racing = beforeAppend(from, async () => {
      if ((races += 1) <= 3) content = await work(server, `late-${races}`)
    })
    await move(racing, to)
    expect(await contentAt(to)).toBe(content)
    await expect(server.ca.evict(newGrant().nodeId)).rejects.toThrowCode('STATE_MOVED')
    await expect(server.tokens.create({ role: 'worker' })).rejects.toThrowCode('STATE_MOVED')
    await expect(server.secrets.put('late', 'x')).rejects.toThrowCode('STATE_MOVED')
    await reopen(from)
    await expect(server.ca.evictions()).rejects.toThrowCode('STORE_ROLLED_BACK')
  })

  it('leaves the source open if a server creates the last block just before its reservation', async () => {
    const [from, to] = [NEW.store(), NEW.store()]
    await using server = await openServer(from)
    const content = await work(server)
    const racing = beforeAppend(to, async (name) => {
      if (name === 'tokens')
        await (await openJoinTokens({ ...to, unlockKey, trustBundle: server.ca.trustBundle })).close()
    })
    await expect(move(from, racing)).rejects.toThrowCode('CLUSTER_EXISTS')
    expect(await contentOf(server)).toBe(content)
  })

  it('finishes if two servers run the same move at once', async () => {
    const [from, to] = [NEW.store(), NEW.store()]
    const content = await populate(from)
    await Promise.all([move(from, to), move(from, to)])
    expect(await contentAt(to)).toBe(content)
  })

  it('finishes if an identical move completes before any of its reads or writes', async () => {
    let at = 0
    for (let calls = 1; calls > at; at += 1) {
      const [from, to] = [NEW.store(), NEW.store()]
      const content = await populate(from)
      calls = 0
      const overtake = async (): Promise<unknown> => calls++ === at && (await move(from, to))
      const slow = ({ store }: typeof from): typeof from => ({
        store: {
          read: async (...call) => await overtake().then(async () => await store.read(...call)),
          append: async (...call) => await overtake().then(async () => await store.append(...call)),
        },
      })
      await move(slow(from), slow(to))
      expect(await contentAt(to)).toBe(content)
    }
    expect(at).toBeGreaterThan(30)
  })

  it('fills only one of two targets that compete for a source', async () => {
    const [from, slow, fast] = [NEW.store(), NEW.store(), NEW.store()]
    const content = await populate(from)
    await expect(
      move(
        beforeAppend(from, async () => await move(from, fast)),
        slow,
      ),
    ).rejects.toThrowCode('STATE_MOVED')
    await expect(contentAt(slow)).rejects.toThrowCode('STATE_MOVED')
    expect(await contentAt(fast)).toBe(content)
  })

  it.each(NAMES)('says to keep a source whose target another source fills while "%s" closes', async (block) => {
    const [slow, fast, to] = [NEW.store(), NEW.store(), NEW.store()]
    const contents = [await populate(slow), await populate(fast)]
    const overtaken = beforeAppend(slow, async (name) => name === block && (await move(fast, to)))
    for (const from of [overtaken, slow]) await expect(move(from, to)).rejects.toThrow('keep the source')
    await reopen(slow)
    expect([await contentAt(slow), await contentAt(to)]).toEqual(contents)
  })

  it('puts no secrets beside a foreign CA if its own CA has just moved elsewhere', async () => {
    const [from, to] = [NEW.store(), NEW.store()]
    await populate(from)
    const secrets = await from.store.read('secrets', 0)
    const racing = beforeAppend(to, async (name, index) => {
      if (name !== 'ca' || index !== 0) return
      await (await openCa({ ...to, unlockKey })).close()
      await move(from, NEW.store(), { blocks: ['ca'] })
    })
    await expect(move(from, racing)).rejects.toThrowCode('STATE_MOVED')
    expect([await from.store.read('secrets', 0), await to.store.read('secrets', 0)]).toEqual([secrets, []])
  })

  it('opens no second CA if the source was reopened while the move was stalled', async () => {
    const [from, to] = [NEW.store(), NEW.store()]
    const content = await populate(from)
    const stalled = beforeAppend(to, async (name, index) => name === 'secrets' && index === 1 && (await reopen(from)))
    await expect(move(from, stalled)).rejects.toThrowCode('STATE_MOVED')
    await expect(contentAt(to)).rejects.toThrowCode('STATE_MOVED')
    expect(await contentAt(from)).toBe(content)
  })

  it("refuses a reserved directory that has got another cluster's tokens", async () => {
    const [from, to, other] = [NEW.store(), NEW.directory(), NEW.directory()]
    await contentAt(from)
    await populate(other)
    const append: Store['append'] = async (name, index, record) => {
      await from.store.append(name, index, record)
      if (name === 'tokens') throw new Error('the connection is lost')
      return true
    }
    await expect(move({ store: { ...from.store, append } }, to)).rejects.toThrowCode('STORE_FAILED')
    const filled = NEW.directory()
    await move(other, filled)
    copyFileSync(join(filled.directory, 'tokens.state'), join(to.directory, 'tokens.state'))
    await expect(move(from, to)).rejects.toThrowCode('STATE_MOVED')
    await expect(contentAt(to)).rejects.toThrowCode('STATE_MOVED')
  })

  it('does not take a copy of the retired source for its target', async () => {
    const [from, copy] = [NEW.directory(), NEW.directory()]
    await populate(from)
    await move(from, NEW.store())
    for (const name of NAMES) copyFileSync(join(from.directory, `${name}.state`), join(copy.directory, `${name}.state`))
    await expect(move(from, copy)).rejects.toThrowCode('STATE_MOVED')
  })
})

describe('moveBlocks with a forged marker', () => {
  it.each(NAMES)(
    'does not roll back "%s" in a target that has its reservation again as the last record',
    async (name) => {
      const [from, to] = [NEW.store(), NEW.store()]
      await populate(from)
      await move(from, to)
      const [reserved] = await to.store.read(name, 0)
      await populate(to, 'later')
      await appendTo(to, name, reserved!.record)
      const before = await bytesAt(to)
      await expect(move(from, to)).rejects.toThrowCode('STATE_MOVED')
      expect(await bytesAt(to)).toEqual(before)
    },
  )

  it('does not replace a file that has a state behind a reservation', async () => {
    const [from, to] = [NEW.store(), NEW.directory()]
    await Promise.all([populate(from), populate(to)])
    const path = join(to.directory, 'ca.state')
    writeFileSync(path, reservation('ca') + readFileSync(path, 'latin1'))
    await expect(move(from, to, { blocks: ['ca'] })).rejects.toThrowCode('CLUSTER_EXISTS')
  })

  it.each([
    ['has too long an id', reservation('ca', `${randomUUID()}.${randomUUID()}`)],
    ['names another block', reservation('tokens')],
    ['has no line end', reservation('ca').trim()],
  ])('leaves the source open for a reservation that %s', async (_, text) => {
    const [from, to] = [NEW.directory(), NEW.store()]
    const content = await populate(from)
    await appendTo(to, 'ca', Buffer.from(text))
    await expect(move(from, to)).rejects.toThrowCode('CLUSTER_EXISTS')
    expect(await contentAt(from)).toBe(content)
  })

  it('makes no empty state from a source that has only its marker', async () => {
    const from = NEW.store()
    await appendTo(from, 'ca', Buffer.from(`leastwise-ca 4 moved ${randomUUID()}.${randomUUID()}\n`))
    const undone = moveBlocks({ from, targetIsLost: true, unlockKey, blocks: ['ca'] })
    await expect(undone).rejects.toThrowCode('STATE_FILE_DAMAGED')
  })
})

describe('moveBlocks on a faulty storage', () => {
  it.each([true, false])('leaves the source open if the target responds with %s and stores nothing', async (answer) => {
    const from = NEW.store()
    const content = await populate(from)
    const store = { ...NEW.store().store, append: async () => await Promise.resolve(answer) }
    await expect(move(from, { store })).rejects.toThrow('test it with checkStore')
    expect(await contentAt(from)).toBe(content)
  })

  it('opens no CA in a target that cuts long records, and names the way back', async () => {
    const [from, { store }] = [NEW.store(), NEW.store()]
    const content = await populate(from, 'keystore', 'k'.repeat(80_000))
    const append: Store['append'] = async (name, at, record) => await store.append(name, at, record.subarray(0, 65_535))
    for (const _ of [1, 2])
      await expect(move(from, { store: { ...store, append } })).rejects.toThrow(/damaged.*targetIsLost$/)
    await expect(openCa({ store, unlockKey })).rejects.toThrowCode('STATE_MOVED')
    await reopen(from)
    expect(await contentAt(from)).toBe(content)
  })

  it('writes a large state in parts, and moves it on from there', async () => {
    const [from, to, third] = [NEW.store(), NEW.store(), NEW.directory()]
    await using server = await openServer(from)
    await Promise.all(Array.from({ length: 3000 }, async () => await server.ca.evict(newGrant().nodeId)))
    const content = await contentOf(server)
    await move(from, to)
    const records = await bytesAt(to)
    expect(records.some((text) => text.startsWith('leastwise-ca 3 part '))).toBe(true)
    expect(Math.max(...records.map(({ length }) => length))).toBeLessThan(270_000)
    await move(to, third)
    await expect(contentAt(to)).rejects.toThrowCode('STATE_MOVED')
    expect(await contentAt(third)).toBe(content)
  })

  it('ends each block with a small record, also if the first call has failed just before it', async () => {
    const [from, to] = [NEW.store(), NEW.store()]
    await populate(from)
    await expect(move(from, fullAt(to, 'ca', 2))).rejects.toThrowCode('STORE_FAILED')
    await move(from, to)
    for (const name of NAMES) expect((await to.store.read(name, 0)).at(-1)?.record.length).toBeLessThan(200)
    const before = await bytesAt(to)
    await move(from, to)
    expect(await bytesAt(to)).toEqual(before)
  })

  it('writes nothing if the snapshot would be too large to open on either side', async () => {
    const write = async (): Promise<void> => await Promise.reject(new Error('a write has begun'))
    const sideOf = (status: ReturnType<Side['status']>, maxSnapshotBytes: number): Side => ({
      maxSnapshotBytes,
      status: () => status,
      read: async () => await Promise.resolve({ records: [['ä'], ['bc']], id: null }),
      mark: write,
      fill: write,
    })
    const movesOf = (source: Side, target = source) => [{ name: 'ca', source, target, Refusal: IdentityError }]
    const moveWith = async (source: number, target: number): Promise<void> =>
      await moveAll(movesOf(sideOf({ kind: 'live' }, source), sideOf({ kind: 'empty' }, target)))
    await expect(moveWith(10, 10)).rejects.toThrow('a write has begun')
    await expect(moveWith(9, 10)).rejects.toThrowCode('STATE_TOO_LARGE')
    await expect(moveWith(10, 9)).rejects.toThrowCode('STATE_TOO_LARGE')
    await expect(reopenAll(movesOf(sideOf({ kind: 'moved', id: '' }, 9)))).rejects.toThrowCode('STATE_TOO_LARGE')
  })

  it('flushes the marker of an earlier call before it fills the target', requires('Linux'), async () => {
    const [from, to] = [NEW.directory(), NEW.store()]
    await populate(from)
    await expect(move(from, fullAt(to, 'tokens', 1))).rejects.toThrowCode('STORE_FAILED')
    const flushes = await recordFlushes(from.directory)
    let beforeFill: readonly string[] | undefined
    await move(
      from,
      beforeAppend(to, () => (beforeFill ??= flushes())),
    )
    expect(beforeFill).toContain('/: ca.state secrets.state tokens.state')
  })
})

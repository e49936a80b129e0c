import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseNodeId } from 'leastwise/identity/parts'
import { memoryLog } from 'leastwise/raftlog'
import { describe, expect, it, onTestFinished } from 'vitest'
import { nodeOf } from '../../../../blocks/membership/src/membership/membership-state.ts'
import { manualClock } from '../../../../test/support/manual-clock.ts'
import { requires } from '../../../../test/support/probes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import type { ManagerAnnouncement } from '../../../packages/contract/src/events/events.ts'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import { loadLastSeenRecords } from '../../../packages/manager/src/nodes/last-seen.ts'
import {
  decryptLastSeenRecords,
  encryptLastSeenRecords,
  openLastSeenFile,
} from '../../../packages/manager/src/nodes/last-seen-file.ts'
import { buildEvictionCommands } from '../../../packages/manager/src/state/nodes/eviction-commands.ts'
import { createPresenceTracker } from '../../../packages/manager/src/state/nodes/presence-tracker.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'
import { nodeId } from '../../cluster/support/cluster-support.ts'

const WORKER = parseNodeId(nodeId(1))
const [KEY, NEXT_KEY] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)]
const SIGHTINGS = [{ nodeId: WORKER, host: 'db-1', heardAt: 1_795_262_400_000 }]

/** A manager with one worker, whose file is in memory. */
async function setUp(stored: Uint8Array | null = null, isShared = false) {
  const clock = manualClock()
  const store = await openStore(memoryLog())
  const { orders, identity, nodeId: self } = await createNewCluster(clock.now())
  const admission = { nodeId: WORKER, role: 'worker', csr: 'csr', publicKeyHash: WORKER, now: clock.now() } as const
  await store.commit(() => [...orders, { part: 'membership', command: { type: 'admit', ...admission } }])
  const disk = { bytes: stored, writes: 0, isFull: false, delayMs: 0, privateKey: KEY }
  const announced: ManagerAnnouncement[] = []
  const presence = createPresenceTracker(clock.now, (id) => nodeOf(store.state().membership, id) !== null)
  const saver = await loadLastSeenRecords({
    ...{ nodeId: self, store, presence, now: clock.now, sleep: clock.sleep },
    announce: (announcement) => announced.push(announcement),
    keys: { identity: () => ({ ...identity, privateKey: disk.privateKey }) },
    file: {
      isShared,
      read: () => Promise.resolve(disk.bytes),
      write: async (bytes) => {
        if (disk.delayMs > 0) await clock.sleep(disk.delayMs, new AbortController())
        if (disk.isFull) throw Object.assign(new Error('full'), { code: 'ENOSPC' })
        Object.assign(disk, { bytes, writes: disk.writes + 1 })
      },
    },
  })
  const stop = new AbortController()
  const running = saver.run(stop.signal)
  const close = async (): Promise<void> => {
    stop.abort()
    await running
  }
  onTestFinished(close)
  const onDisk = (key = KEY) => decryptLastSeenRecords(disk.bytes ?? new Uint8Array(0), key)
  return { clock, store, presence, saver, disk, announced, identity, onDisk, close }
}

describe('last-seen records of nodes', () => {
  it('the records are saved within a second of a change, every minute while a node is connected, and at shutdown', async () => {
    const { clock, presence, disk, onDisk, close } = await setUp()
    await clock.advance(120_000)
    expect(disk.writes).toBe(0)
    presence.named(WORKER, 'db-1')
    presence.set(WORKER, 'ready')
    await clock.advance(1000)
    expect(onDisk()).toMatchObject([{ nodeId: WORKER, host: 'db-1' }])
    const { writes } = disk
    await clock.advance(180_000)
    expect(disk.writes).toBe(writes + 3)
    expect(clock.now() - (onDisk()[0]?.heardAt ?? 0)).toBeLessThanOrEqual(60_000)
    await close()
    expect(onDisk()).toEqual([{ nodeId: WORKER, host: 'db-1', heardAt: clock.now() }])
  })

  it('the records are written at most twice a second, however often a node changes its name', async () => {
    const { clock, presence, disk } = await setUp()
    for (let name = 0; name < 40; name += 1) {
      presence.named(WORKER, `name-${name}`)
      await clock.advance(50)
    }
    expect(disk.writes).toBeLessThanOrEqual(5)
  })

  it('at startup, the manager loads host names and last-seen times only for nodes that are cluster members', async () => {
    const stranger = { nodeId: nodeId(2), host: 'gone', heardAt: 5 }
    const { clock, presence, disk, onDisk } = await setUp(encryptLastSeenRecords([...SIGHTINGS, stranger], [KEY]))
    expect([{ nodeId: WORKER, ...presence.seen(WORKER) }]).toEqual(SIGHTINGS)
    expect(presence.get(WORKER)).toBeUndefined()
    expect(presence.seen(stranger.nodeId)).toEqual({ host: null, heardAt: null })
    await clock.advance(120_000)
    expect([onDisk(), disk.writes]).toEqual([SIGHTINGS, 1])
  })

  it('the record of a removed node is dropped, even if another manager still reports that node', async () => {
    const { clock, store, presence, disk } = await setUp(encryptLastSeenRecords(SIGHTINGS, [KEY]))
    presence.elsewhere('other', { nodes: [WORKER], hosts: ['db-1'] })
    await store.commit((state) => buildEvictionCommands(state, WORKER, 'gone', clock.now()))
    presence.forget(WORKER)
    presence.elsewhere('other', null)
    await clock.advance(1000)
    expect([presence.seen(WORKER), disk.bytes]).toEqual([{ host: null, heardAt: null }, null])
  })

  it("the manager's old and new node key can both decrypt the records during a key replacement, but afterwards only the new key can", async () => {
    const { saver, disk, identity, onDisk } = await setUp(encryptLastSeenRecords(SIGHTINGS, [KEY]))
    await saver.save({ ...identity, privateKey: NEXT_KEY })
    await saver.save()
    expect([onDisk(KEY), onDisk(NEXT_KEY)]).toEqual([SIGHTINGS, SIGHTINGS])
    disk.privateKey = NEXT_KEY
    await saver.save()
    expect([onDisk(KEY), onDisk(NEXT_KEY)]).toEqual([[], SIGHTINGS])
  })

  it('a full disk is reported at most once a minute, and the records are saved when there is space again', async () => {
    const { clock, saver, presence, disk, announced, onDisk } = await setUp()
    disk.isFull = true
    presence.named(WORKER, 'db-1')
    await clock.advance(1000)
    await saver.save()
    const failure = { event: 'background-failed', job: 'last-seen', code: 'ENOSPC' }
    expect(announced).toEqual([failure])
    await clock.advance(120_000)
    expect(announced.length).toBeOneOf([2, 3])
    disk.isFull = false
    await clock.advance(60_000)
    expect(onDisk()).toMatchObject([{ host: 'db-1' }])
  })
})

describe('last-seen records in the database of replicas', () => {
  it('are written once a minute and at shutdown, however often a node reconnects', async () => {
    const { clock, presence, disk, onDisk, close } = await setUp(null, true)
    presence.named(WORKER, 'db-1')
    for (let round = 0; round < 25; round += 1) {
      presence.set(WORKER, round % 2 === 0 ? 'ready' : 'down')
      await clock.advance(5000)
    }
    expect(disk.writes).toBe(2)
    await close()
    expect(onDisk()).toEqual([{ nodeId: WORKER, host: 'db-1', heardAt: clock.now() }])
  })

  it('keep a node that another replica has saved after this one has started', async () => {
    const { clock, presence, disk, onDisk } = await setUp(null, true)
    disk.bytes = encryptLastSeenRecords(SIGHTINGS, [KEY])
    await clock.advance(60_000)
    expect([onDisk(), presence.seen(WORKER).host]).toEqual([SIGHTINGS, 'db-1'])
  })

  it('report no failure for a slow write, which delays a shutdown by three seconds at most', async () => {
    const { clock, presence, disk, announced, close } = await setUp(null, true)
    disk.delayMs = 9000
    presence.set(WORKER, 'ready')
    presence.named(WORKER, 'db-1')
    await clock.advance(70_000)
    expect([disk.writes, announced]).toEqual([1, []])
    await Promise.all([close(), clock.advance(3000)])
    expect(disk.writes).toBe(1)
  })
})

describe('the file of last-seen records', () => {
  it('the file has no host name in clear text, and is ignored if it is truncated or modified', () => {
    const bytes = encryptLastSeenRecords(SIGHTINGS, [KEY])
    expect(Buffer.from(bytes).toString()).not.toMatch(new RegExp(`db-1|${WORKER}`))
    for (const [at, byte] of bytes.entries()) {
      expect(decryptLastSeenRecords(bytes.subarray(0, at), KEY)).toEqual([])
      expect(decryptLastSeenRecords(bytes.with(at, byte ^ (1 << (at % 8))), KEY)).toEqual([])
    }
  })

  it('reads a file that release 0.3 wrote', () => {
    const bytes = readFileSync(join(import.meta.dirname, '../../vectors/cluster/sightings-v1'))
    expect(decryptLastSeenRecords(bytes, KEY)).toEqual(SIGHTINGS)
  })

  it('reads the mark of an agent without functions, which release 0.5 wrote', () => {
    const bytes = readFileSync(join(import.meta.dirname, '../../vectors/cluster/sightings-v1-0.5'))
    expect(decryptLastSeenRecords(bytes, KEY)).toEqual([{ nodeId: 'a', host: 'cron', heardAt: 1, takesNoTasks: true }])
  })

  it('saving creates the file with mode 0600, even if a crash left a temporary file', requires('POSIX'), async () => {
    const directory = tempDir()
    const path = join(directory, 'sightings')
    const file = openLastSeenFile(path)
    expect(await file.read()).toBeNull()
    writeFileSync(`${path}.new`, 'unfinished')
    await file.write(KEY)
    expect([readdirSync(directory), statSync(path).mode & 0o777]).toEqual([['sightings'], 0o600])
    expect(await file.read()).toEqual(Buffer.from(KEY))
    await file.write(null)
    expect(readdirSync(directory)).toEqual([])
    mkdirSync(path)
    expect(await file.read()).toHaveLength(0)
  })
})

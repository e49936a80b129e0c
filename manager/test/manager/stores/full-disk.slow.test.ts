import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { createUnlockKey, type Manager, openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { memoryAnchor, RaftLogError, type RollbackAnchor } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { copyData } from '../../../../test/support/copy-data.ts'
import { requires } from '../../../../test/support/probes.ts'
import { mountSmallDisk } from '../../../../test/support/small-disk.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'

const listen = '127.0.0.1:0'

const conditionsOf = async (manager: Manager): Promise<readonly string[]> =>
  ((await manager.status()).conditions ?? [])
    .filter(({ kind }) => kind.startsWith('log-'))
    .map(({ kind, code }) => `${kind} ${code}`)
const namesOf = (manager: Manager): readonly string[] => manager.secrets.list().map(({ name }) => name)

describe('a manager on a full disk', { timeout: 90_000 }, () => {
  it('reports log-unwritable, and takes the first change after the disk has room', requires('mount'), async () => {
    const disk = mountSmallDisk()
    const events: string[] = []
    const options = { directory: disk.directory, listen, unlockKey: createUnlockKey() }
    const manager = await openManager({ ...options, onEvent: ({ event }) => events.push(event) })
    for (const name of ['first', 'second']) {
      disk.fill()
      await expect(manager.secrets.create({ name: 'large', value: Buffer.alloc(400_000, 1) })).rejects.toThrowCode(
        'DISK_FULL',
      )
      await expect(manager.secrets.create({ name, value: 'heron' })).rejects.toThrowCode('DISK_FULL')
      await until('the event', () => events.includes('condition-began'))
      expect(await manager.status()).toMatchObject({ state: 'read-only', degraded: true })
      expect(await conditionsOf(manager)).toEqual(['log-unwritable DISK_FULL'])
      await manager.backup(join(tempDir(), 'backup'))
      disk.free()
      await manager.secrets.create({ name, value: 'heron' })
      expect(await manager.status()).toMatchObject({ state: 'ready', degraded: false })
      expect(events.splice(0)).toEqual(expect.arrayContaining(['log-failed', 'condition-ended']))
    }
    disk.fill()
    await manager.close()
    disk.free()
    await using again = await openManager(options)
    expect(namesOf(again)).toEqual(['first', 'second'])
  })

  it.for([
    ['not locked', () => ({})],
    ['locked, with an anchor', () => ({ unlockKey: createUnlockKey(), log: { anchor: memoryAnchor() } })],
  ] as const)(
    'starts when it is %s, and sends a secret only after the disk has room',
    requires('mount'),
    async ([, more]) => {
      const disk = mountSmallDisk()
      const options = { directory: disk.directory, ...more() }
      const first = await openManager({ ...options, listen })
      const { token } = await first.tokens.create({ role: 'worker' })
      await using agent = await openAgent({ directory: join(tempDir(), 'agent'), managers: [first.address], token })
      await first.secrets.create({ name: 'db', value: 'heron' })
      await first.secrets.grant('db', { nodeId: agent.id })
      await first.close()

      disk.fill()
      const same = { ...options, listen: first.address }
      const manager = await openManager({ ...same, trustDomain: 'example.org' })
      expect(await conditionsOf(manager)).toEqual(['log-unwritable DISK_FULL'])
      await until('the session', () => manager.nodes.inspect(agent.id).state === 'ready')
      let isRead = false
      const reading = agent.secrets.get('db').finally(() => (isRead = true))
      await expect(manager.tokens.create({ role: 'worker' })).rejects.toThrowCode('DISK_FULL')
      // The manager answers later requests of this node, so it has handled the first one.
      for (const name of ['second', 'third'])
        await expect(agent.secrets.get(name)).rejects.toThrowCode('SECRET_NOT_GRANTED')
      expect(isRead).toBe(false)

      disk.free()
      expect(String(await reading)).toBe('heron')
      await until('the change of the start', async () => (await manager.signedAudit()).includes('example.org'))
      await manager.nodes.evict(agent.id)
      agent.closed.catch(() => undefined)
      await manager.close()
      await using again = await openManager(same)
      expect(again.nodes.list().map(({ id }) => id)).toEqual([again.id])
    },
  )
})

describe('a manager after one failed write', { timeout: 60_000 }, () => {
  /** An anchor whose next advance can fail, after the entry has reached the disk. */
  function createFailingAnchor() {
    const anchor = memoryAnchor()
    const faults = { next: null as RaftLogError | null }
    const failing: RollbackAnchor = {
      read: anchor.read,
      advance: async (...given) => {
        const { next } = faults
        faults.next = null
        await (next === null ? anchor.advance(...given) : Promise.reject(next))
      },
    }
    return { faults, log: { anchor: failing } }
  }

  it('recovers without a call, and applies a failed change that has reached the log', async () => {
    const { faults, log } = createFailingAnchor()
    const options = { directory: join(tempDir(), 'manager'), listen, log }
    const manager = await openManager(options)
    await manager.tokens.create({ role: 'worker' })
    faults.next = new RaftLogError('ANCHOR_UNREACHABLE', 'a fault of this test')
    await expect(manager.secrets.create({ name: 'a', value: 'x' })).rejects.toThrowCode('ANCHOR_UNREACHABLE')
    await until('the recovery', async () => (await manager.status()).state === 'ready')
    expect(namesOf(manager)).toEqual(['a'])
    await manager.secrets.create({ name: 'b', value: 'x' })
    await manager.close()
    await using again = await openManager(options)
    expect(namesOf(again)).toEqual(['a', 'b'])
  })

  it('takes no more changes if another copy of the log uses its anchor', async () => {
    const { faults, log } = createFailingAnchor()
    await using manager = await openManager({ directory: join(tempDir(), 'manager'), listen, log })
    faults.next = new RaftLogError('ANCHOR_CONFLICT', 'a fault of this test')
    for (const name of ['a', 'b'])
      await expect(manager.secrets.create({ name, value: 'x' })).rejects.toThrowCode('ANCHOR_CONFLICT')
    expect(await conditionsOf(manager)).toEqual(['log-unwritable ANCHOR_CONFLICT'])
  })

  it('refuses an older copy of the log that appears while the log is failed', async () => {
    const { faults, log } = createFailingAnchor()
    const [directory, copy] = [join(tempDir(), 'manager'), join(tempDir(), 'copy')]
    const files = join(directory, 'state', 'log')
    await (await openManager({ directory, listen, log })).close()
    copyData(files, copy)
    await using manager = await openManager({ directory, listen, log })
    await manager.secrets.create({ name: 'a', value: 'x' })
    faults.next = new RaftLogError('ANCHOR_UNREACHABLE', 'a fault of this test')
    await expect(manager.secrets.create({ name: 'b', value: 'x' })).rejects.toThrow()
    for (const name of readdirSync(files)) if (!name.startsWith('LOCK')) rmSync(join(files, name))
    copyData(copy, files)
    await expect(manager.secrets.create({ name: 'c', value: 'x' })).rejects.toThrowCode('ROLLED_BACK')
    expect(namesOf(manager)).toEqual(['a'])
  })
})

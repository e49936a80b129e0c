// `test/peers/examples/raft-*.test.ts` have the longer runs: killed leaders, partitions, expiries, and the README.
import { randomBytes } from 'node:crypto'
import { chmodSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openRaftStorage } from 'leastwise/raftlog/node'
import { describe, expect, it } from 'vitest'
import { filesBelow } from '../support/files-below.ts'
import { requires } from '../support/probes.ts'
import {
  buildRaftExample,
  createCluster,
  createToken,
  firstWord,
  type Member,
  readKey,
  startCluster,
  startWorker,
} from '../support/raft-cluster.ts'
import { joinWorker } from '../support/raft-joins.ts'
import { tempDir } from '../support/temp-dir.ts'
import { until } from '../support/until.ts'

interface State {
  readonly stateKey: string
  readonly records: Readonly<Record<string, readonly { readonly record: string }[]>>
}

/** The beginnings of a P-256 private key in PKCS #8. */
const KEY_STARTS = ['3041020100301306072a8648ce3d0201', '308187020100301306072a86'].map((hex) =>
  Buffer.from(hex, 'hex'),
)

/** Ciphertext has few zeros, and the log fills its files with zeros ahead of its writes. */
function countLogBytes({ directory }: Member): number {
  const files = filesBelow(join(directory, 'log')).map(({ bytes }) => bytes)
  return Buffer.concat(files).reduce((count, byte) => count + Math.sign(byte), 0)
}

describe('examples/raft', { ...requires('POSIX', 'tmpfs'), timeout: 300_000 }, () => {
  buildRaftExample()

  it('passes checkStore on all members at once, and admits one node for a single-use token', async () => {
    const { members } = await startCluster()
    await Promise.all(members.map(async (member) => await member.kill()))
    await Promise.all(members.map(async (member) => await member.start({}, 'store-check')))
    for (const member of members) member.process!.child.kill('SIGUSR2')
    for (const member of members) await member.process!.printed(/the store passes/)

    for (let round = 0; round < 20; round += 1) {
      const token = await createToken(members[round % 3]!)
      const joins = members.map(async (member) => await joinWorker(member, token))
      const outcomes = (await Promise.allSettled(joins)).map((result) =>
        result.status === 'fulfilled' ? 'joined' : (result.reason as { code: string }).code,
      )
      expect(outcomes.sort()).toEqual(['TOKEN_EXHAUSTED', 'TOKEN_EXHAUSTED', 'joined'])
    }
  })

  it('has no plain secret or key on a disk or in a backup, and erases a removed secret from each disk', async () => {
    const cluster = await startCluster()
    const [first] = await cluster.byRole()
    const value = randomBytes(150_000).toString('hex')
    await first.put('large', value)
    await first.run(['create-key', 'backup.key'])
    await first.run(['admin', 'backup', 'data/backup'])
    const { stateKey, records } = await first.ask<State>('state')
    const [largest] = records['/secrets']!.toSorted((one, other) => other.record.length - one.record.length)
    const recordPart = largest!.record.slice(200, 232)

    await until('the replication', () => cluster.members.every((member) => countLogBytes(member) > 300_000))
    const keys = [stateKey, ...cluster.members.map(readKey), 'PRIVATE KEY-----\nM', ...KEY_STARTS]
    const needles = [value.slice(0, 32), btoa(value.slice(0, 33)), recordPart, ...keys]
    const files = filesBelow(join(cluster.root, 'data'))
    expect(files.filter(({ bytes }) => needles.some((needle) => bytes.includes(needle)))).toEqual([])

    // One member is down during the removal, and erases the secret when it returns.
    const [leader, follower] = await cluster.byRole()
    await follower.kill()
    await leader.ask('remove', 'large')
    await follower.start()
    await until('the erasure', () => cluster.members.every((member) => countLogBytes(member) < 100_000))
    for (const member of cluster.members) {
      await member.kill()
      await using storage = await openRaftStorage({ directory: `${member.directory}/log`, unlockKey: readKey(member) })
      const stored = [storage.snapshot!, ...storage.entries(storage.firstIndex)]
      expect(stored.filter(({ data }) => Buffer.from(data).includes(recordPart))).toEqual([])
    }
  })

  it('hands over the leadership at a stop, and changes the key of a member while the others write', async () => {
    const cluster = await startCluster()
    const [leader, other] = await cluster.byRole()
    expect(await leader.kill('SIGTERM')).toBe(0)
    const successor = /handed the leadership to (\w+)/.exec(leader.process!.output())?.[1]
    expect((await cluster.byRole())[0].nodeId).toBe(successor)
    await other.put('meanwhile')

    renameSync(leader.keyFile, join(cluster.root, 'previous.key'))
    await leader.run(['create-key'])
    await expect(leader.start()).rejects.toThrow(/KEYS_WRONG/)
    await leader.start({ PREVIOUS_KEY_FILE: 'previous.key' })
    expect(await leader.kill('SIGTERM')).toBe(0)
    await expect(leader.start({ UNLOCK_KEY_FILE: 'previous.key' })).rejects.toThrow(/KEYS_WRONG/)
    await leader.start()
    expect(await leader.secretNames()).toEqual(['meanwhile'])

    // The last member to stop has no majority.
    for (const member of cluster.members) expect(await member.kill('SIGTERM')).toBe(0)
  })

  it('restores a backup to a cluster of one, which keeps its workers and refuses what was shut out', async () => {
    const cluster = await startCluster()
    const [first, second, third] = await cluster.byRole()
    const restored = await cluster.machine('restored')
    await first.put('db', 'before')
    const worker = await startWorker(cluster, [first, restored], 'db')
    const stolenId = await joinWorker(first, await createToken(first))
    const token = await createToken(first)
    const managers = (await first.ask('nodes')).filter((line) => line.includes(' manager ')).map(firstWord)
    await first.run(['create-key', 'backup.key'])
    await second.run(['admin', 'backup', 'backups/2027-01-05'])
    await expect(second.run(['admin', 'backup', 'backups/2027-01-05'])).rejects.toThrow(/already exists/)

    await joinWorker(first, token)
    await first.ask('evict', stolenId)
    await first.put('later')
    expect(await third.secretNames()).toEqual(['db', 'later'])
    await Promise.all(cluster.members.map(async (member) => await member.kill()))

    const restore = ['setup', 'restore', restored.url, 'backups/2027-01-05']
    await expect(restored.run(restore, { BACKUP_KEY_FILE: 'a.key' })).rejects.toThrow(/KEYS_WRONG/)
    await expect(restored.run([...restore, 'no id'])).rejects.toThrow(/id/i)
    expect(existsSync(restored.directory)).toBe(false)
    await restored.run([...restore, stolenId])
    await restored.start()
    expect(await restored.ask('members')).toEqual([`${restored.nodeId} ${restored.url} leader up`])
    expect(await restored.secretNames()).toEqual(['db'])
    expect((await restored.ask('evicted')).toSorted()).toEqual([...managers, stolenId].sort())
    await expect(joinWorker(restored, token)).rejects.toMatchObject({ code: 'TOKEN_REVOKED' })
    await restored.put('db', 'after')
    await worker.hasValue('after')

    // A survivor of a lost majority has a newer state than the backup.
    const waiting = third.start().catch(() => 'never ready')
    await until('the socket', async () => await third.ask('members').catch(() => null))
    await expect(third.run(['admin', 'secrets'])).rejects.toThrow(/waits for a majority/)
    await third.run(['admin', 'backup-local', 'survivor'])
    await third.kill()
    expect(await waiting).toBe('never ready')
    const recovered = await cluster.machine('recovered')
    await recovered.run(['setup', 'restore', recovered.url, 'survivor'])
    await recovered.start()
    cluster.members.push(recovered)
    const added = await cluster.add('added')
    expect(await added.secretNames()).toEqual(['db', 'later'])
    expect(await added.ask('evicted')).toContain(stolenId)
  })

  it('restores a downloaded backup without changing it, and takes new volumes as empty', async () => {
    const cluster = createCluster()
    const [backup, temporary] = [join(cluster.root, 'backup'), tempDir()]
    for (const volume of ['data/a', 'data/b/log', 'backup'])
      mkdirSync(join(cluster.root, volume, 'lost+found'), { recursive: true })
    const first = await cluster.add('a')
    await first.put('db')
    await first.run(['create-key', 'backup.key'])
    await first.run(['admin', 'backup', 'backup'])
    await first.kill()

    for (const name of readdirSync(backup, { recursive: true, encoding: 'utf8' })) chmodSync(join(backup, name), 0o755)
    const filesBefore = filesBelow(backup)
    const restored = await cluster.machine('b')
    await expect(restored.run(['setup', 'restore', restored.url, 'data/b'])).rejects.toThrow(/is not a backup/)
    await restored.run(['setup', 'restore', restored.url, 'backup'], { TMPDIR: temporary })
    expect(filesBelow(backup)).toEqual(filesBefore)
    expect(readdirSync(temporary)).toEqual([])
    await restored.start()
    expect(await restored.secretNames()).toEqual(['db'])

    const third = await cluster.machine('c')
    mkdirSync(third.directory)
    writeFileSync(join(third.directory, 'notes.txt'), 'mine')
    await expect(third.run(['setup', 'found', third.url])).rejects.toThrow(/is not empty/)
  })

  it('never starts a member on an emptied or a new log, and starts it when its log is back', async () => {
    const only = await createCluster().add('a')
    await only.put('db')
    await only.kill()
    const [log, keptLog] = [join(only.directory, 'log'), join(only.directory, 'kept')]
    renameSync(log, keptLog)

    mkdirSync(join(log, 'lost+found'), { recursive: true })
    await expect(only.start()).rejects.toThrow(/has lost its log/)
    expect(readdirSync(log)).toEqual(['lost+found'])
    await (await openRaftStorage({ directory: log, unlockKey: readKey(only) })).close()
    await expect(only.start()).rejects.toThrow(/has lost its log/)

    rmSync(log, { recursive: true })
    renameSync(keptLog, log)
    await only.start()
    expect(await only.secretNames()).toEqual(['db'])
  })

  it('backs up a confirmed change of a survivor that has not stored its commit index', async () => {
    const cluster = createCluster()
    const [first, second] = [await cluster.add('a'), await cluster.add('b')]
    await first.run(['create-key', 'backup.key'])
    await first.put('last')
    await Promise.all([first.kill(), second.kill()])

    const waiting = second.start().catch(() => 'never ready')
    await until('the socket', async () => await second.ask('members').catch(() => null))
    await second.run(['admin', 'backup-local', 'survivor'])
    await second.kill()
    expect(await waiting).toBe('never ready')
    const restored = await cluster.machine('c')
    await restored.run(['setup', 'restore', restored.url, 'survivor'])
    await restored.start()
    expect(await restored.secretNames()).toEqual(['last'])
  })

  it('evicts the second node that a member has lost', async () => {
    const only = await createCluster().add('a')
    const lostId = (await only.ask('nodes')).map(firstWord).find((nodeId) => nodeId !== only.nodeId)
    await only.kill()
    rmSync(join(only.directory, 'server'), { recursive: true })
    await only.start()
    expect(await only.ask('evicted')).toEqual([lostId])
    expect(await only.ask('nodes')).toHaveLength(2)
  })

  it('refuses mistakes of its operator', async () => {
    const cluster = createCluster()
    const only = await cluster.add('a')
    const other = await cluster.machine('b')
    const joinArgs = ['setup', 'join', other.url, only.url]
    await expect(only.run(['setup', 'found', only.url])).rejects.toThrow(/already belongs to a cluster/)
    await expect(only.run(['member'])).rejects.toThrow(/LOG_BUSY/)
    await expect(only.run(['admin', 'state'])).rejects.toThrow(/usage/)
    await expect(only.ask('constructor')).rejects.toThrow(/unknown command/)
    await expect(only.ask('evict', only.nodeId)).rejects.toThrow(/cannot evict itself/)
    await expect(other.run(['member'])).rejects.toThrow(/belongs to no cluster/)
    await expect(other.run(['setup', 'found', '127.0.0.1:7000'])).rejects.toThrow(/https:/)
    await expect(other.run(joinArgs, { JOIN_TOKEN: await createToken(only) })).rejects.toThrow(/TOKEN_WRONG_ROLE/)
    await expect(joinWorker(only, await createToken(only, 'member'))).rejects.toMatchObject({
      code: 'TOKEN_WRONG_ROLE',
    })

    // A member that cannot start gets no vote, so the first one keeps its majority.
    const nodeId = await other.run(joinArgs, { JOIN_TOKEN: await createToken(only, 'member') })
    await expect(other.start({ WORKER_PORT: new URL(only.serverUrl).port })).rejects.toThrow(/EADDRINUSE/)
    expect(await only.ask('members')).toContain(`${nodeId} ${other.url} learner unreachable`)
    rmSync(join(other.directory, 'log'), { recursive: true })
    await expect(other.start()).rejects.toThrow(/has lost its log/)
    await only.ask('evict', nodeId)
    expect(await only.ask('nodes')).toHaveLength(2)

    writeFileSync(join(cluster.root, 'backup.key'), readKey(only), { mode: 0o600 })
    await only.kill()
    const third = await cluster.machine('c')
    await expect(third.run(['setup', 'restore', third.url, 'data/a/log'])).rejects.toThrow(/is not a backup/)
  })
})

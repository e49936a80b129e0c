// `examples/raft` through what only a long life brings: expiries, root rotations, and many snapshots.
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { filesBelow } from '../../support/files-below.ts'
import {
  buildRaftExample,
  createCluster,
  createToken,
  type Member,
  startCluster,
  startWorker,
  untilResolved,
} from '../../support/raft-cluster.ts'
import { joinWorker } from '../../support/raft-joins.ts'
import { describePeer, needs, program } from '../support/needs.ts'
import { watchFor } from '../support/until.ts'

const LONG = { timeout: 600_000 }

buildRaftExample()

async function rotationEnds(member: Member): Promise<void> {
  const ask = async (): Promise<string[]> => await member.ask('rotation')
  await expect.poll(ask, { timeout: 240_000, interval: 500 }).toEqual(['no rotation is under way'])
}

function withFakeTime(settings: Record<string, string>): Record<string, string> {
  const preload = execFileSync(program('faketime'), ['-m', 'now', 'printenv', 'LD_PRELOAD'], { encoding: 'utf8' })
  return { LD_PRELOAD: preload.trim(), FAKETIME_DONT_FAKE_MONOTONIC: '1', ...settings }
}

/** The variables that put the clock of a process ahead. */
const daysLater = (days: number): Record<string, string> => withFakeTime({ FAKETIME: `+${days}d` })

describePeer('a Raft cluster after a long outage', needs('faketime'), () => {
  it('starts at once, after two days, after 200 days, and after 200 more in a root rotation', LONG, async () => {
    const cluster = await startCluster()
    const [first, second, third] = await cluster.byRole()
    await first.put('db')
    for (const days of [0, 2, 200]) {
      await cluster.restartAll(daysLater(days))
      await second.put(`day${days}`)
      expect(await third.secretNames()).toEqual(expect.arrayContaining(['db', `day${days}`]))
      await expect.poll(async () => await first.ask('nodes'), { timeout: 60_000 }).toHaveLength(6)
    }

    await third.kill()
    await untilResolved('the rotation', async () => await first.ask('rotate-root'))
    await cluster.restartAll(daysLater(400))
    await rotationEnds(first)
    await cluster.restartAll(daysLater(402))
    const worker = cluster.spawn(['worker'], {
      ...daysLater(402),
      SERVER_URLS: third.serverUrl,
      JOIN_TOKEN: await createToken(first),
    })
    expect(await worker.printed(/worker \w+ (is ready)/)).toBe('is ready')
  })

  it("follows the cluster's lists again after two days without a majority, and without a restart", LONG, async () => {
    const cluster = await startCluster()
    const clockFile = join(cluster.root, 'clock')
    writeFileSync(clockFile, '+0d')
    await cluster.restartAll(withFakeTime({ FAKETIME_TIMESTAMP_FILE: clockFile, FAKETIME_CACHE_DURATION: '1' }))
    const [first] = await cluster.byRole()

    for (const member of cluster.members) member.cutOff(true)
    for (const member of cluster.members)
      await expect.poll(async () => (await member.ask('members')).join(), { timeout: 60_000 }).not.toContain('leader')
    writeFileSync(clockFile, '+2d')
    await watchFor(5000)
    for (const member of cluster.members) member.cutOff(false)

    // A member learns of the new root only from a list of the cluster.
    await untilResolved('the rotation', async () => await first.ask('rotate-root'))
    await rotationEnds(first)
  })
})

it('renews certificates of 20 seconds, and recovers after a member was alone for longer', LONG, async () => {
  const cluster = await startCluster({ CERTIFICATE_SECONDS: '20' })
  const [first, second, third] = await cluster.byRole()
  for (let count = 0; count < 30; count += 1) {
    await cluster.members[count % 3]!.put('db', `value ${count}`)
    await watchFor(1000)
  }

  await Promise.all([second.kill(), third.kill()])
  await watchFor(25_000)
  await second.start()
  await untilResolved('a write', async () => await first.put('later'))
  await untilResolved('a join', async () => await joinWorker(first, await createToken(first)))
  expect(await second.secretNames()).toEqual(['db', 'later'])
})

it('rotates its root twice, through a restart, and keeps its worker', LONG, async () => {
  const cluster = await startCluster()
  const [first, second] = await cluster.byRole()
  await first.put('db', 'at first')
  const worker = await startWorker(cluster, cluster.members, 'db')

  for (const command of ['rotate-root', 'rotate-exposed-root']) {
    const token = await createToken(first)
    await first.ask(command)
    expect(await second.ask('rotation')).toEqual(['a rotation is under way'])
    if (command === 'rotate-root') await cluster.restartAll()
    await rotationEnds(second)
    await expect(joinWorker(second, token)).rejects.toMatchObject({ code: 'CA_DIGEST_MISMATCH' })
    await second.put('db', command)
    await worker.hasValue(command)
  }

  await cluster.restartAll()
  const added = await cluster.add('d')
  await joinWorker(added, await createToken(added))
  await added.put('db', 'at last')
  await worker.hasValue('at last')
})

it('keeps its log small through 300 erasures', LONG, async () => {
  const member = await createCluster().add('a')
  for (let round = 0; round < 300; round += 1) {
    await member.put('job', 'x'.repeat(20_000))
    await member.ask('remove', 'job')
    // A member erases at its next tick, so this pause gives most removals a data key of their own.
    await watchFor(110)
  }
  await member.put('last')
  expect(await member.kill('SIGTERM')).toBe(0)
  const files = filesBelow(join(member.directory, 'log'))
  expect(files.length).toBeLessThan(20)
  expect(Buffer.concat(files.map(({ bytes }) => bytes)).filter((byte) => byte !== 0).length).toBeLessThan(200_000)
  await member.start()
  expect(await member.secretNames()).toEqual(['last'])
})

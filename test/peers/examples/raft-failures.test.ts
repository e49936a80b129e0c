// `examples/raft`, while its leaders are killed, paused, cut off and evicted.
import { randomBytes } from 'node:crypto'
import { expect, it } from 'vitest'
import {
  buildRaftExample,
  createToken,
  firstWord,
  type Member,
  startCluster,
  untilResolved,
} from '../../support/raft-cluster.ts'
import { watchFor } from '../support/until.ts'

const LONG = { timeout: 900_000 }

buildRaftExample()

it('loses no confirmed change while twenty leaders are killed', LONG, async () => {
  const cluster = await startCluster()
  const [stored, removed, evicted] = [new Set<string>(), new Set<string>(), new Set<string>()]
  let isWriting = true

  async function change(member: Member, count: number): Promise<void> {
    const [name, earlierName] = [`${member.name}${count}`, `${member.name}${count - 1}`]
    if (count % 10 === 0) {
      const nodeId = `a${randomBytes(12).toString('hex')}`
      await member.ask('evict', nodeId)
      evicted.add(nodeId)
    } else if (count % 20 === 5 && stored.delete(earlierName)) {
      await member.ask('remove', earlierName)
      removed.add(earlierName)
    } else {
      await member.put(name)
      stored.add(name)
    }
  }
  const writers = cluster.members.map(async (member) => {
    for (let count = 0; isWriting; count += 1) await change(member, count).catch(async () => await watchFor(100))
  })

  try {
    for (let round = 0; round < 20; round += 1) {
      const target = stored.size + 10
      await expect.poll(() => stored.size, { timeout: 60_000 }).toBeGreaterThan(target)
      const [leader, follower] = await cluster.byRole()
      expect(await leader.kill()).toBe(null)
      await untilResolved('a write', async () => await createToken(follower))
      await leader.start()
      expect(cluster.members.filter(({ isReady }) => !isReady)).toEqual([])
    }
  } finally {
    isWriting = false
    await Promise.all(writers)
  }

  await cluster.restartAll()
  expect(Math.min(removed.size, evicted.size)).toBeGreaterThan(0)
  const names = await cluster.members[0]!.secretNames()
  expect([...stored].filter((name) => !names.includes(name))).toEqual([])
  expect(names.filter((name) => removed.has(name))).toEqual([])
  for (const member of cluster.members) {
    expect(await member.secretNames()).toEqual(names)
    expect(await member.ask('evicted')).toEqual(expect.arrayContaining([...evicted]))
  }
})

it.each(['paused', 'cut'])('gives no stale answer at a leader that is %s, which catches up', LONG, async (fault) => {
  const cluster = await startCluster()
  const [leader, follower] = await cluster.byRole()
  function setFault(isOn: boolean): void {
    if (fault === 'cut') leader.cutOff(isOn)
    else leader.process!.child.kill(isOn ? 'SIGSTOP' : 'SIGCONT')
  }

  setFault(true)
  await untilResolved('a write', async () => await follower.put('newer'))
  // A paused leader finds this call waiting when it wakes, and still believes that it leads.
  const answer = leader.secretNames().then(String, String)
  if (fault === 'cut') expect(await answer).toMatch(/STORE_FAILED/)
  else await watchFor(1000)
  setFault(false)
  expect(await answer).toMatch(/^newer$|STORE_FAILED/)
  expect(await untilResolved('a read', leader.secretNames)).toEqual(['newer'])
})

it('brings a voter up to date over a slow link, and shows it as behind until then', LONG, async () => {
  const cluster = await startCluster()
  const [leader, follower] = await cluster.byRole()
  const lineOfFollower = async (member: Member): Promise<string | undefined> =>
    (await member.ask('members')).find((line) => line.startsWith(follower.nodeId))
  await leader.put('large', randomBytes(250_000).toString('hex'))
  await leader.put('small')
  await follower.kill()
  await leader.ask('remove', 'small')
  await watchFor(2000)

  // The removal has compacted the log. The whole state has 900 KB, and needs twice the limit on a silence.
  follower.limitRate(40_000)
  const started = follower.start()
  await expect.poll(async () => await lineOfFollower(leader), { timeout: 60_000 }).toMatch(/voter behind$/)
  expect(await lineOfFollower(follower)).toMatch(/voter behind$/)
  await started
  expect(await follower.secretNames()).toEqual(['large'])
  await expect.poll(async () => await lineOfFollower(leader), { timeout: 60_000 }).toMatch(/voter up$/)
})

it('reaches a member again whose connections have died in silence', LONG, async () => {
  const cluster = await startCluster()
  const [leader, follower] = await cluster.byRole()
  follower.limitRate(0)
  await leader.put('meanwhile')
  await watchFor(5000)
  follower.limitRate(Infinity)
  expect(await untilResolved('a read', follower.secretNames)).toEqual(['meanwhile'])
})

it('evicts and replaces its leader, and a member that is down', LONG, async () => {
  const cluster = await startCluster()
  const [leader, stays, other] = await cluster.byRole()
  await other.kill()
  await expect(stays.ask('evict', leader.nodeId)).rejects.toThrow(/would have no majority/)
  await other.start()

  await stays.ask('evict', leader.nodeId)
  expect(await leader.process!.exited).toBe(0)
  expect(leader.process!.output()).toMatch(/this member is evicted/)
  expect(await leader.run(['member'])).toMatch(/this member is evicted/)
  expect(await stays.ask('evicted')).toHaveLength(2)
  const added = await cluster.add('d')

  // This member comes back as if nothing had happened.
  await other.kill()
  await untilResolved('the eviction', async () => await added.ask('evict', other.nodeId))
  await added.put('after')
  const returning = other.start().catch(String)
  await other.process!.printed(/waiting: no majority/)
  expect(await other.ask('local-state')).not.toHaveProperty(['removed', other.nodeId])
  await other.kill()
  expect(await returning).not.toMatch(/is ready/)

  const last = await cluster.add('e')
  expect((await last.ask('members')).map(firstWord)).toEqual([stays.nodeId, added.nodeId, last.nodeId])
  expect(await last.secretNames()).toEqual(['after'])
  expect(await last.ask('nodes')).toHaveLength(6)
})

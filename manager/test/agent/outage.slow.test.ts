import { setTimeout as pause } from 'node:timers/promises'
import { type NodeEvent, openManager, type RuleJoinOptions } from 'leastwise'
import { createTestbed, type Testbed } from 'leastwise/testing'
import { describe, expect, it } from 'vitest'
import { jobClaims } from '../../../test/support/jwt-issuer.ts'
import { machineClock } from '../../../test/support/machine-clock.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { until } from '../../../test/support/until.ts'
import { openAgentWithDependencies } from '../../packages/agent/src/api/open-with-dependencies.ts'
import { openAgentFleet } from '../cluster/support/agent-fleet.ts'
import { BUILDS, clusterWith, HOUR_MS, ISSUER, MANAGER, signer } from '../cluster/support/join-rule-rig.ts'

/** A join needs real time between the steps of the clock. */
async function advanceUntil(bed: Testbed, isSo: () => boolean): Promise<void> {
  for (let step = 0; step < 240 && !isSo(); step += 1) {
    await bed.advance(5000)
    await pause(50)
  }
  expect(isSo()).toBe(true)
}

describe('a node of a join rule whose certificate expires while no manager answers', () => {
  it('keeps its secrets and tasks, and after its new join only what is still granted', async () => {
    await using bed = createTestbed()
    const { manager, openManager: reopen, open, nodeEvents } = await clusterWith(bed, BUILDS)
    await manager.secrets.import('kept=amber\nrevoked=birch', { grant: { zone: 'ci' } })
    const node = await open('a')
    const task = { state: 'new' }
    node.run(async (_task, { signal }) => {
      task.state = 'running'
      await new Promise((resolve) => signal.addEventListener('abort', resolve))
      task.state = 'stopped'
    })
    const read = async (name: string): Promise<string> => String(await node.secrets.get(name))
    await Promise.all([read('kept'), read('revoked'), manager.tasks.create({ nodeId: node.id, spec: '' })])
    await advanceUntil(bed, () => task.state === 'running')
    const former = node.id
    await manager.close()
    await bed.advance(3 * HOUR_MS)
    await advanceUntil(bed, () => nodeEvents.some(({ event }) => event === 'join-failed'))
    expect([await read('kept'), await read('revoked'), task.state]).toEqual(['amber', 'birch', 'running'])

    const again = await reopen()
    await again.secrets.revoke('revoked')
    nodeEvents.length = 0
    await advanceUntil(bed, () => nodeEvents.some((event) => event.event === 'assignments'))
    expect([node.id === former, task.state]).toEqual([false, 'stopped'])
    await expect(read('revoked')).rejects.toThrowCode('SECRET_NOT_GRANTED')
    // The program has not read this secret since the join.
    await again.close()
    expect(await read('kept')).toBe('amber')
  })

  it('is not ended by a manager of another cluster at its address', async () => {
    const manager = await openManager({ directory: tempDir(), listen: '127.0.0.1:0' })
    const [{ cluster, audience }, listen] = [await manager.joinRules.create(BUILDS), manager.address]
    const [own, events] = [machineClock(), [] as NodeEvent[]]
    let shortened: NodeEvent | undefined
    const sleep: typeof own.sleep = async (ms, options) => {
      const isPauseOfJoin = events.at(-1)?.event === 'join-failed' && events.at(-1) !== shortened
      shortened = events.at(-1)
      await own.sleep(isPauseOfJoin ? 20 : ms, options)
    }
    const join = { cluster, rule: 'builds', jwt: () => signer.sign(jobClaims(ISSUER, audience, Date.now())) }
    const options = { directory: tempDir(), managers: [listen], join, onEvent: (one: NodeEvent) => events.push(one) }
    await using _agent = await openAgentWithDependencies('openAgent', options, { clock: { ...own, sleep } })
    await until('the session', () => events.some(({ event }) => event === 'session'))
    own.step(2 * HOUR_MS)
    await manager.close()
    await using _stranger = await openManager({ directory: tempDir(), listen })
    const isUntrusted = (one: NodeEvent): boolean => one.event === 'join-failed' && one.code === 'MANAGER_UNTRUSTED'
    await until('many attempts', () => events.filter(isUntrusted).length > 10)
    expect(events.map(({ event }) => event)).not.toContain('evicted')
  })
})

describe('a join whose source of JWTs fails', () => {
  const busy = (): Response => new Response('{"error":"wait"}', { status: 429 })
  const throwing = (fields: object) => (): never => {
    throw Object.assign(new Error('ey.secret'), fields)
  }
  const openWith = async (bed: Testbed, cluster: string, jwt: NonNullable<RuleJoinOptions['jwt']>, more = {}) =>
    await bed.openAgent({ directory: 'a', managers: [MANAGER.listen], join: { cluster, rule: 'builds', jwt }, ...more })

  it('names the HTTP status or the code of the system, and not the message of the cause', async () => {
    await using bed = createTestbed()
    const { cluster } = await clusterWith(bed, BUILDS)
    for (const [jwt, text] of [
      [busy, 'the HTTP status 429'],
      [throwing({ response: { status: 410 } }), 'the HTTP status 410'],
      [throwing({ cause: Object.assign(new Error(), { code: 'ECONNREFUSED' }) }), 'ECONNREFUSED'],
    ] as const)
      await expect(openWith(bed, cluster, jwt)).rejects.toMatchObject({
        code: 'JOIN_JWT_UNUSABLE',
        message: `the function join.jwt has failed with ${text}; see the cause of this error`,
      })
  })

  it('asks it again within waitForManagerMs, but not after a JWT for another audience', async () => {
    await using bed = createTestbed()
    const { cluster, jwtWith, workers } = await clusterWith(bed, BUILDS)
    const wait = { waitForManagerMs: HOUR_MS }
    await expect(openWith(bed, cluster, () => jwtWith({ aud: 'other' }), wait)).rejects.toThrowCode('JOIN_JWT_UNUSABLE')
    const answers = [busy, throwing({}), () => 'Service Unavailable']
    const jwt = () => answers.shift()?.() ?? Response.json({ access_token: jwtWith() })
    const opening = openWith(bed, cluster, jwt, wait)
    await advanceUntil(bed, () => workers().length === 1)
    expect([(await opening).id]).toEqual(workers())
  })
})

it('an agent that closes at once finishes a renewal that is due', async () => {
  const fleet = await openAgentFleet(-80 * 24 * HOUR_MS)
  await (await fleet.open('agent', undefined, fleet.clock)).close()
  await fleet.restart(() => fleet.clock.step(80 * 24 * HOUR_MS))
  const events: NodeEvent[] = []
  await (await fleet.open('agent', { onEvent: (event) => events.push(event) }, machineClock())).close()
  expect(events).toContainEqual(expect.objectContaining({ event: 'renewed', reason: 'due' }))
})

it('a process takes a shared node of a rule over while its certificate has expired and no manager answers', async () => {
  const place = { directory: tempDir(), listen: '127.0.0.1:0' }
  const manager = await openManager(place)
  const [{ cluster, audience }, listen] = [await manager.joinRules.create(BUILDS), manager.address]
  const [clock, events] = [machineClock(), [] as NodeEvent[]]
  const join = { cluster, rule: 'builds', jwt: () => signer.sign(jobClaims(ISSUER, audience, Date.now())) }
  const options = { directory: tempDir(), managers: [listen], join, multiProcess: true }
  const holder = await openAgentWithDependencies('openAgent', options, { clock })
  const onEvent = (event: NodeEvent): number => events.push(event)
  await using follower = await openAgentWithDependencies('openAgent', { ...options, onEvent }, { clock })
  await manager.close()
  clock.step(2 * HOUR_MS)
  await holder.close()
  await until('the wait for a manager', () => events.some(({ event }) => event === 'join-failed'))
  clock.step(-2 * HOUR_MS)
  await using again = await openManager({ ...place, listen })
  await until('the new join', () => events.some(({ event }) => event === 'joined'))
  await until('the session', () => again.nodes.list({ id: follower.id, state: 'ready' }).length === 1)
})

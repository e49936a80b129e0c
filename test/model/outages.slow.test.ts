// The signer, the external CA, the key wrapper and the store reject, hang and return at random. A call must work unless
// it needs a failed service, no list may hide a change, and everything recovers without a restart.
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { HOUR, MINUTE } from '../blocks/machine/running-clock.ts'
import { newCsr, newGrant } from '../blocks/machine/support.ts'
import { DATA, open, setUp, wrapperFor } from '../packages/raftlog/envelope/envelope-bed.ts'
import { controlTime, openOutageBed, readList, Service } from '../support/outages.ts'

const [SEED, RUNS] = [Number(process.env['MODEL_SEED'] ?? 1), Number(process.env['MODEL_RUNS'] ?? 25)]
const KEPT_MS = 23 * HOUR
/** The longest rest of a signer, and both time limits of a store, are over after this time. */
const RECOVERY_MS = MINUTE + 1000

type Kind = Parameters<typeof openOutageBed>[1]
/** Whether a call has to succeed. With `either`, only its result is checked. */
type Expected = boolean | 'either'

async function openWorld(time: ReturnType<typeof controlTime>, kind: Kind) {
  const [bed, kms, kek] = [await openOutageBed(time, kind), new Service(), wrapperFor(1)]
  const wrapper = { id: 'kms', wrap: kms.serve(kek.wrap), unwrap: kms.serve(kek.unwrap) }
  const [{ ca, secrets }] = bed.servers
  await secrets.put('db', 'first')
  await secrets.grant({ taskId: 'job', nodeId: bed.worker.nodeId, files: { db: 'db' } })
  // With an external CA, this stores the key that signs all lists of the run.
  await ca.evictions()
  const model = {
    /** Workers that have one certificate, and have never changed their role. */
    members: [] as string[],
    /** Each eviction and each change of role adds one entry to the list. */
    entries: 0,
    values: 0,
    /** What the worker has got from any server. */
    worker: { held: '', entries: new Set<string>() },
    /** The last list that each server has given while its issuer worked. */
    lists: new Map<unknown, { readonly entries: number; readonly at: number }>(),
  }
  return { ...bed, ...(await setUp({ unlockKey: wrapper })), time, kind, kms, wrapper, model }
}
type World = Awaited<ReturnType<typeof openWorld>>
type Server = World['servers'][number]

const works = (...services: readonly Service[]): boolean => services.every(({ state }) => state === 'works')

/** Returns the result of a call, or null if it has rightly failed. A worker waits 30 seconds, so a success is faster. */
async function check<Result>({ time }: World, expected: Expected, call: Promise<Result>): Promise<Result | null> {
  if (expected === true) return await time.within(25_000, call)
  const ended = time.within(2 * MINUTE, call)
  if (expected === false) await expect(ended).rejects.toThrow(/is down|no result|no answer|timed out/)
  return await ended.catch(() => null)
}

function canDeliver({ kind, model, time }: World, server: Server): Expected {
  if (!works(server.database)) return false
  if (kind === 'external CA' || works(server.issuer)) return true
  const list = model.lists.get(server)
  // A list may be an hour old when it is given. Without one, the server may still have got a late signature.
  return list?.entries === model.entries && time.clock.now() - list.at < KEPT_MS - HOUR - 3 * MINUTE ? true : 'either'
}

async function deliver(world: World, server: Server): Promise<void> {
  const { model, time, worker } = world
  const value = `value ${++model.values}`
  await check(world, works(server.database), server.secrets.put('db', value))
  const asked = server.secrets.assignments({ ...worker, clusterId: server.ca.clusterId }, model.worker.held)
  const answer = await check(world, canDeliver(world, server), asked)
  if (answer === null) return
  const { held, set, evictions } = JSON.parse(answer) as Record<'evictions' | 'held' | 'set', string>
  const { base, entries, issuedAt } = readList(evictions)
  const known = base === 0 ? [] : model.worker.entries
  model.worker = { held, entries: new Set([...known, ...entries.map((entry) => JSON.stringify(entry))]) }
  expect(set).toContain(btoa(value).replaceAll('=', ''))
  expect(model.worker.entries.size, 'entries that the worker knows').toBe(model.entries)
  expect(time.clock.now() - issuedAt).toBeLessThan((works(server.issuer) ? HOUR : KEPT_MS) + 2 * MINUTE)
  if (works(server.issuer)) model.lists.set(server, { entries: model.entries, at: time.clock.now() })
}

const CALLS = {
  deliver,
  async restartWorker(world, server) {
    world.model.worker.held = ''
    await deliver(world, server)
  },
  async join(world, { ca, issuer, database }) {
    const grant = newGrant()
    if ((await check(world, works(issuer, database), ca.sign(await newCsr(), grant))) !== null)
      world.model.members.push(grant.nodeId)
  },
  async promote(world, { ca, database }) {
    const nodeId = world.model.members.pop()
    if (nodeId !== undefined && (await check(world, works(database), ca.setRole(nodeId, 'manager'))) !== null)
      world.model.entries += 1
  },
  async evict(world, { ca, database }) {
    const nodeId = world.model.members.pop() ?? newGrant().nodeId
    if ((await check(world, works(database), ca.evict(nodeId))) === null) return
    world.model.entries += 1
    expect(await ca.node(nodeId)).toBeNull()
  },
  async listForHost(world, { ca, issuer, database }) {
    // The last list is reused for a minute.
    await world.time.pass(MINUTE)
    const list = await check(world, works(database) && (world.kind === 'external CA' || works(issuer)), ca.evictions())
    if (list !== null) expect(readList(list).entries).toHaveLength(world.model.entries)
  },
  async useEnvelope(world) {
    const { envelope, kms, keys, wrapper, record } = world
    const fresh = envelope.encrypt('2', DATA)
    const reopened = await check(world, works(kms), open(keys, { unlockKey: wrapper }))
    for (const each of [envelope, reopened ?? envelope])
      expect([each.decrypt('1', record), each.decrypt('2', fresh)]).toEqual([DATA, DATA])
  },
  async rotateEnvelope({ envelope, kms, time }) {
    const rotated = time.within(0, envelope.rotate())
    await (works(kms) ? rotated : expect(rotated).rejects.toThrow(/is down|no result|being changed/))
  },
} satisfies Record<string, (world: World, server: Server) => Promise<void>>

async function recover({ kms, time }: World, service: Service, isLate: boolean): Promise<void> {
  service.state = 'works'
  // A wrapper has a timeout of its own, so its calls always end.
  if (isLate || service === kms) await service.answerLate()
  await time.pass(RECOVERY_MS)
}

const at = fc.constantFrom(0 as const, 1 as const)
const name = fc.constantFrom('issuer', 'issuer', 'issuer', 'database', 'kms')
const call = fc.constantFrom(...(Object.keys(CALLS) as (keyof typeof CALLS)[]), 'deliver', 'deliver', 'restartWorker')
const steps = fc.oneof(
  { weight: 6, arbitrary: fc.record({ at, call }) },
  { weight: 1, arbitrary: fc.record({ at, name, fails: fc.constantFrom('hangs', 'rejects') }) },
  { weight: 1, arbitrary: fc.record({ at, name, isLate: fc.boolean() }) },
  { weight: 2, arbitrary: fc.record({ at, passMs: fc.constantFrom(1000, 2 * MINUTE, HOUR, 5 * HOUR, KEPT_MS) }) },
)

it.each<Kind>(['signer', 'external CA'])(
  'an outage stops only the work that needs the service: %s',
  async (kind) => {
    const time = controlTime()
    const property = fc.property(fc.array(steps, { minLength: 30, maxLength: 60 }), async (sequence) => {
      await using world = await openWorld(time, kind)
      for (const step of sequence) {
        const server = world.servers[step.at]
        const services = { ...server, kms: world.kms }
        if ('call' in step) await CALLS[step.call](world, server)
        else if ('passMs' in step) await time.pass(step.passMs)
        else if ('fails' in step) services[step.name].state = step.fails
        else await recover(world, services[step.name], step.isLate)
        // Work in the background reaches its service before the next fault.
        await time.pass(0)
      }
      for (const server of world.servers) {
        for (const service of [server.issuer, server.database, world.kms]) await recover(world, service, false)
        for (const run of Object.values(CALLS)) await run(world, server)
      }
    })
    const endOnFailure = process.env['MODEL_SHRINK'] === undefined
    await fc.assert(property, { seed: SEED, numRuns: RUNS, endOnFailure })
  },
  120_000 + 2000 * RUNS,
)

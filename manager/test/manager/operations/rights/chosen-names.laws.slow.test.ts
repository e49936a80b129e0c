import * as fc from 'fast-check'
import { verifyAudit } from 'leastwise'
import { describe, expect, it } from 'vitest'
import { until } from '../../../../../test/support/until.ts'
import { BASE } from '../../../cluster/support/join-rule-rig.ts'
import { prepare } from './operation-calls.ts'
import { openOperatorRig, outcomeOf } from './operator-rig.ts'

type Rig = Awaited<ReturnType<typeof openOperatorRig>>

const VALUE = 'hx9qq7ztpayonly51kd'
const IMAGE = { image: `registry.example/${VALUE}`, replicas: 0 }

async function addWorker({ manager, joinWith }: Rig, zone: string) {
  return await joinWith(await manager.tokens.create({ role: 'worker', zone }))
}

/** Puts a value of the zone `pay` into each kind of item. Returns their names and ids, and the calls that read them. */
async function spreadValue(rig: Rig) {
  const [{ manager }, zone, labels] = [rig, 'pay', { note: VALUE }]
  const secret = await manager.secrets.create({ name: 'pay-key', value: VALUE, zone, labels })
  await manager.secrets.create({ name: 'no-zone', value: 'amber', labels })
  const agent = await addWorker(rig, zone)
  await manager.nodes.label(agent.id, { set: labels })
  await manager.tokens.create({ role: 'worker', labels })
  agent.run('bill', () => ({ message: `used ${VALUE}` }))
  const work = { handler: 'bill', zone, spec: labels, service: 'invoices' }
  // The second task has no owner, because its secret belongs to no zone.
  const taskIds: string[] = []
  for (const key of ['pay-key', 'no-zone']) {
    const { id } = await manager.tasks.create({ ...work, secrets: { key } }, { readyWithinMs: 20_000 })
    taskIds.push((await manager.tasks.ended(id)).id)
  }
  const removed = { zoned: { zone }, pinned: { nodeId: agent.id }, anywhere: {} }
  for (const [name, place] of Object.entries({ ...removed, kept: { zone } }))
    await manager.services.apply({ name, ...IMAGE, ...place })
  for (const name of Object.keys(removed)) await manager.services.remove(name)
  await manager.identities.grant({ service: 'ledger', zone, audiences: [VALUE] })
  await manager.joinRules.create({ ...BASE, name: 'deploy', claims: { sub: VALUE }, zone })
  await manager.joinRules.create({ ...BASE, name: 'builds', claims: { sub: VALUE } })
  const words = 'pay pay-key no-zone invoices kept ledger deploy builds undefined'.split(' ')
  const calls: [string, object][] = [
    ['node/inspect', { id: agent.id }],
    ['secret/inspect', { secret: secret.id }],
    ...taskIds.flatMap((id) => ['inspect', 'wait', 'logs'].map((verb): [string, object] => [`task/${verb}`, { id }])),
  ]
  return { names: [...words, ...Object.keys(removed), secret.id, agent.id, ...taskIds], calls }
}

describe('the masks of a limited operator', () => {
  it.each([{ zone: 'api' }, { zone: 'undefined' }, { zone: 'undefined', ownZoneOnly: true }])(
    'hide the values of another zone from %j, whatever names it chooses',
    async (rights) => {
      const rig = await prepare(rights)
      const { names, calls } = await spreadValue(rig)
      const team = rig.manager.as({ name: 'team', ...rights })
      ;(await addWorker(rig, rights.zone)).run('work', () => undefined)
      const acts = {
        service: async (name: string) => await team.services.apply({ name, handler: 'work', replicas: 0 }),
        removal: async (name: string) => await team.services.remove(name),
        secret: async (name: string) => await team.secrets.create({ name, value: 'birch' }),
        identity: async (service: string) => await team.identities.grant({ service, zone: rights.zone }),
        task: async (key: string) => await team.tasks.create({ handler: 'work', service: key, key }),
      }
      const reads = [...Object.entries(rig.reads), ...calls]
      const step = fc.tuple(fc.constantFrom(...(Object.keys(acts) as (keyof typeof acts)[])), fc.constantFrom(...names))
      const property = fc.property(fc.array(step, { minLength: 10, maxLength: 20 }), async (steps) => {
        for (const [act, name] of steps)
          expect(JSON.stringify([await acts[act](name).catch(String)])).not.toContain(VALUE)
        const services = team.services.list().map(({ name }) => ['service/inspect', { name }] as const)
        for (const [path, input] of [...reads, ...services])
          expect(JSON.stringify(await rig.answerOf(path, input)).includes(VALUE), path).toBe(false)
      })
      const takeAll = names.map((name): ['service', string] => ['service', name])
      // The runs share one manager, so a failure cannot be shrunk.
      await fc.assert(property, { numRuns: 4, examples: [[takeAll]], endOnFailure: true })
      expect(await outcomeOf(acts.service('invoices'))).toBe('ok')
      expect(JSON.stringify(rig.manager.tasks.list())).toContain(VALUE)
      expect(JSON.stringify(await rig.answerOf('task/ls', {})).includes('used ***')).toBe(rights.ownZoneOnly !== true)
      expect(team.secrets.list().some(({ name }) => name === 'no-zone')).toBe(rights.ownZoneOnly !== true)
    },
  )

  it('hide the result of a copy that ran in another zone before its service was moved', async () => {
    const rig = await openOperatorRig()
    const { manager } = rig
    await manager.secrets.create({ name: 'pay-key', value: VALUE, zone: 'pay' })
    ;(await addWorker(rig, 'pay')).run('bill', () => ({ message: `used ${VALUE}` }))
    const service = { name: 'web', handler: 'bill', replicas: 1 }
    await manager.services.apply({ ...service, zone: 'pay' })
    await until('an ended copy', () => manager.services.inspect('web').endedTasks.length > 0)
    await manager.services.apply({ ...service, zone: 'api' })
    const shown = manager.as({ name: 'team', zone: 'api' }).services.inspect('web')
    expect(shown.endedTasks[0]?.message).toBe('used ***')
    expect(JSON.stringify(shown)).not.toContain(VALUE)
  })

  it('hide why a service failed in another zone before it was moved', async () => {
    const rig = await prepare({ zone: 'api' })
    const { manager } = rig
    await manager.secrets.create({ name: 'pay-key', value: VALUE, zone: 'pay' })
    ;(await addWorker(rig, 'pay')).run('bill', () => {
      throw new Error(`used ${VALUE}`)
    })
    const service = { name: 'moved', handler: 'bill', replicas: 1 }
    await manager.services.apply({ ...service, zone: 'pay' })
    await until('the failure', () => manager.services.inspect('moved').reason?.includes(VALUE) === true)
    await manager.services.apply({ ...service, zone: 'api' })
    const calls = ['inspect', 'logs', 'rollback', 'restart'].map(
      (verb) => [`service/${verb}`, { name: 'moved' }] as const,
    )
    for (const [path, input] of [...calls, ...Object.entries(rig.reads)])
      expect(JSON.stringify(await rig.answerOf(path, input)), path).not.toContain(VALUE)
  })

  it('let its signed audit trail begin after the last masked record, with the hash of the whole trail', async () => {
    const { manager } = await openOperatorRig()
    const [team, { trustBundle }] = [manager.as({ name: 'team', zone: 'api' }), manager]
    const check = async (by: typeof team, more = {}) =>
      await verifyAudit(await by.signedAudit(), { trustBundle, ...more })
    await manager.secrets.create({ name: 'pay-key', value: VALUE, zone: 'pay' })
    await team.services.apply({ name: 'guess', ...IMAGE })
    const early = await check(team)
    expect(early.first, 'a right guess changes nothing').toBe(1)

    await manager.services.apply({ name: 'bill', zone: 'pay', ...IMAGE })
    const { first, last, hash } = await check(manager.as({ name: 'auditor', readOnly: true }))
    expect(first).toBe(1)
    expect(await check(team)).toMatchObject({ first: last + 1, last, hash })
    await expect(check(team, { after: `${early.last}:${early.hash}` })).rejects.toThrowCode('RECORDS_DROPPED')
    await expect(check(team, { after: early.hash })).rejects.toThrowCode('RECORDS_DROPPED')
    await team.secrets.create({ name: 'later', value: 'birch' })
    expect(await check(team, { after: hash })).toMatchObject({ first: last + 1, last: last + 1 })
  })

  it('confirm no guess in its own service, also after the removal of its worker or of the service', async () => {
    const rig = await prepare({ zone: 'api' })
    await rig.manager.secrets.create({ name: 'pay-key', value: VALUE, zone: 'pay' })
    const [team, { id }] = [rig.manager.as({ name: 'team', zone: 'api' }), await addWorker(rig, 'api')]
    await team.services.apply({ name: 'guess', nodeId: id, ...IMAGE })
    await team.nodes.evict(id)
    expect(team.services.inspect('guess').image).toContain(VALUE)
    await team.services.remove('guess')
    expect(JSON.stringify(await rig.answerOf('audit/ls', {}))).toContain(VALUE)
  })
})

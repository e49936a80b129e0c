import type { Manager } from 'leastwise'
import { Secret } from 'leastwise/secrets'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished } from 'vitest'
import { MANAGER } from '../../../cluster/support/join-rule-rig.ts'
import { outcomeOf } from './operator-rig.ts'

const handler = 'work'
const web = { name: 'web', handler, replicas: 0 }

async function openZones() {
  const bed = createTestbed()
  onTestFinished(bed.close)
  const read: string[] = []
  const vault = {
    read: (path: string) => {
      read.push(path)
      return Promise.resolve(Secret.copyOf(Buffer.from('cedar')))
    },
  }
  const manager = await bed.openManager({ ...MANAGER, trustDomain: 'example.org', sources: { vault } })
  const addNode = async (zone: string, by: Pick<Manager, 'tokens'> = manager): Promise<string> => {
    const { id, token } = await by.tokens.create({ role: 'worker', zone })
    const node = await bed.openNode({ directory: id, managers: [MANAGER.listen], token })
    node.run(handler, () => undefined)
    await bed.advance(1000)
    return node.id
  }
  const [api, pay] = [await addNode('api'), await addNode('pay')]
  await manager.secrets.create({ name: 'pay-key', value: 'amber', zone: 'pay' })
  await manager.secrets.create({ name: 'shared', value: 'amber', zone: ['api', 'pay'] })
  await manager.secrets.import('IMPORTED=amber', { grant: { zone: 'pay' } })
  await manager.services.apply({ ...web, name: 'billing', zone: 'pay' })
  return { bed, manager, team: manager.as({ name: 'team', zone: 'api' }), api, pay, read, addNode }
}

const expectRefused = async (...calls: readonly Promise<unknown>[]): Promise<void> => {
  expect(await Promise.all(calls.map(outcomeOf))).toEqual(calls.map(() => 'NOT_ALLOWED'))
}

describe('the operator of a zone', { timeout: 60_000 }, () => {
  it('creates secrets, tokens, tasks and services in its zone without naming the zone', async () => {
    const { team, api } = await openZones()
    expect(await team.secrets.create({ name: 'key', value: 'a' })).toMatchObject({ zones: ['api'] })
    await team.secrets.create({ name: 'key', value: 'b', replace: true })
    await team.secrets.import('OWN=a', { grant: { nodeId: api } })
    expect(team.secrets.inspect('OWN').zones).toEqual(['api'])
    expect(await team.tokens.create({ role: 'worker' })).toMatchObject({ zone: 'api' })
    const work = { handler, secrets: { key: 'key' }, identity: { certificate: 'tls.pem' } }
    expect(await team.tasks.create({ ...work, service: 'job' })).toMatchObject({ nodeId: api })
    expect(await team.services.apply({ ...web, ...work })).toMatchObject({ zone: 'api' })
  })

  it('removes its service after the node of the copies was evicted', async () => {
    const { bed, team, api } = await openZones()
    await team.services.apply({ ...web, replicas: 2 })
    await bed.advance(5000)
    await team.nodes.evict(api)
    await team.services.remove('web')
    expect(team.services.list({ zone: 'api' })).toEqual([])
  })

  it('cannot use or change a secret that is not limited to its zone alone', async () => {
    const { manager, team } = await openZones()
    for (const key of ['IMPORTED', 'imported', 'shared', 'pay-key', manager.secrets.inspect('IMPORTED').id])
      await expectRefused(
        team.services.apply({ ...web, secrets: { key } }),
        team.tasks.create({ handler, secrets: { key } }),
        team.secrets.grant(key, { zone: 'api' }),
        team.secrets.revoke(key, { zone: 'api' }),
        team.secrets.create({ name: key, value: 'a', replace: true }),
        team.secrets.rollback(key),
      )
    await expectRefused(team.secrets.create({ name: 'new', value: 'a', zone: ['api', 'pay'] }))
  })

  it('cannot move a service into its zone, or out of it by a node or a rollback', async () => {
    const { bed, manager, team, pay } = await openZones()
    await expectRefused(
      team.services.apply({ ...web, name: 'billing' }),
      team.services.apply({ ...web, nodeId: pay }),
      team.tasks.create({ handler, nodeId: pay }),
    )
    await manager.services.apply({ ...web, name: 'billing', zone: 'api' })
    await bed.advance(5000)
    await expectRefused(team.services.rollback('billing'))
    await team.services.restart('billing')
  })

  it("cannot read a source by a secret, a task, a service or the manager's own labels", async () => {
    const { bed, manager, team, read } = await openZones()
    await expectRefused(
      team.secrets.create({ name: 'new', from: 'vault:pay' }),
      team.secrets.create({ name: 'new', value: 'a', labels: { 'leastwise.from': 'vault:pay' } }),
      team.tasks.create({ handler, secrets: { key: 'vault:pay' } }),
      team.services.apply({ ...web, secrets: { key: 'vault:pay' } }),
    )
    await bed.advance(60_000)
    expect(read).toEqual([])
    await manager.secrets.create({ name: 'followed', from: 'vault:api', zone: 'api' })
    await expectRefused(team.secrets.remove('followed'))
    await team.tasks.create({ handler, secrets: { key: 'followed' } })
  })

  it('gets the same answer for a right and a wrong guess of a foreign value', async () => {
    const { team } = await openZones()
    const guess = async (value: string) =>
      await Promise.allSettled([
        team.secrets.create({ name: 'pay-key', value, zone: 'pay' }),
        team.secrets.create({ name: 'IMPORTED', value }),
        team.secrets.import(`IMPORTED=${value}`),
        team.secrets.update('shared', value),
      ])
    const right = await guess('amber')
    expect(right.map(({ status }) => status)).not.toContain('fulfilled')
    expect(await guess('wrong')).toEqual(right)
  })

  it('cannot name a foreign secret in a template or a variable', async () => {
    const { team } = await openZones()
    for (const more of [{ templates: { 'app.env': 'KEY={{ IMPORTED }}' } }, { env: { KEY: '{{ IMPORTED }}' } }])
      await expect(team.services.apply({ name: 'web', command: ['true'], ...more })).rejects.toThrow(/IMPORTED/)
  })

  it('cannot read or remove a task on its node that has a foreign secret', async () => {
    const { manager, team } = await openZones()
    const { id } = await manager.tasks.create({ handler, zone: 'api', secrets: { key: 'shared' } })
    await expectRefused(team.tasks.output(id)[Symbol.asyncIterator]().next(), team.tasks.remove(id))
  })

  it("cannot get the identity of another zone's service", async () => {
    const { team } = await openZones()
    await expectRefused(
      team.identities.grant({ service: 'billing', zone: 'api' }),
      team.tasks.create({ handler, service: 'billing', identity: { certificate: 'tls.pem' } }),
    )
  })

  it('cannot set labels, remove a node by blast-radius, or revoke a token without a zone', async () => {
    const { manager, team, api, pay } = await openZones()
    const { id } = await manager.tokens.create({ role: 'worker' })
    await expectRefused(
      team.tokens.create({ role: 'worker', labels: { disk: 'ssd' } }),
      team.nodes.label(api, { set: { disk: 'ssd' } }),
      team.nodes.blastRadius(pay, { change: true }),
      team.tokens.revoke(id),
    )
  })

  it('gets no work without a zone on a machine that it has let in', async () => {
    const { bed, manager, team, api, pay, addNode } = await openZones()
    const own = await addNode('api', team)
    for (const id of [api, pay]) await manager.nodes.evict(id)
    const work = { handler, secrets: { key: 'IMPORTED' } }
    await expect(manager.tasks.create(work, { readyWithinMs: 0 })).rejects.toThrow(/name the zone/)
    await manager.services.apply({ ...work, name: 'anywhere' })
    await bed.advance(5000)
    expect(manager.tasks.list()).toEqual([])
    await team.services.apply({ name: 'pinned', handler, nodeId: own })
    await bed.advance(1000)
    expect(manager.tasks.list()[0]).toMatchObject({ nodeId: own, service: 'pinned' })
    expect(await team.tasks.create({ handler })).toMatchObject({ nodeId: own })
  })

  it('is refused if another call takes the name of its service before the commit', async () => {
    const { manager, team } = await openZones()
    const first = manager.services.apply({ ...web, zone: 'pay' })
    await expect(team.services.apply(web)).rejects.toThrow(/does not belong to this zone/)
    await first
    expect(manager.services.inspect('web').zone).toBe('pay')
  })
})

describe('manager.as', () => {
  it('refuses a limit that is undefined, empty or misspelled, which must not mean all rights', async () => {
    const { manager } = await openZones()
    for (const limit of [
      { zone: undefined },
      { zone: null },
      { readOnly: undefined },
      { readonly: true },
      { readOnly: 'yes' },
    ])
      expect(() => manager.as({ name: 'user', ...limit } as never)).toThrow(TypeError)
    expect(() => manager.as({ name: 'user', zone: '' })).toThrow(/zone/)
    for (const user of [
      { name: '' },
      { name: 'a\nb' },
      { name: 'a'.repeat(129) },
      { name: 'a', zone: 'api', readOnly: true },
    ])
      expect(() => manager.as(user)).toThrowCode('USAGE')
  })

  it("offers neither the manager's identity, nor its state, nor another user", async () => {
    const { team } = await openZones()
    expect(['as', 'close', 'commit', 'http', 'state', 'tls'].filter((name) => name in team)).toEqual([])
  })
})

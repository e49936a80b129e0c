import { passphraseWrapper } from 'leastwise/raftlog/node'
import { createPublisher, openPublisher } from 'leastwise/trust/node'
import { describe, expect, it } from 'vitest'
import { openOperatorRig, outcomeOf } from './operator-rig.ts'

async function openTeams() {
  const rig = await openOperatorRig({ trustDomain: 'example.org' })
  const as = (zone: string) => rig.manager.as({ name: `team-${zone}`, zone })
  const [api, pay] = [as('api'), as('pay')]
  const agent = await rig.joinWith(await api.tokens.create({ role: 'worker' }))
  agent.run('echo', ({ spec }) => ({ message: String(spec) }))
  const run = async (team: typeof api, more: object = {}) =>
    await team.tasks.ended((await team.tasks.create({ handler: 'echo', ...more }, { readyWithinMs: 20_000 })).id)
  return { ...rig, api, pay, agent, run }
}

describe('what a zone has made', { timeout: 60_000 }, () => {
  it('stays with it after its worker is removed', async () => {
    const { api, pay, agent, run } = await openTeams()
    const { id } = await run(api)
    await api.services.apply({ name: 'store', nodeId: agent.id, handler: 'echo', replicas: 0 })
    await api.nodes.evict(agent.id)
    await expect(pay.tasks.remove(id)).rejects.toThrowCode('NOT_ALLOWED')
    await expect(pay.services.apply({ name: 'store', handler: 'echo' })).rejects.toThrowCode('NOT_ALLOWED')
    await api.tasks.remove(id)
    await api.services.restart('store')
    expect(await api.services.apply({ name: 'store', handler: 'echo', replicas: 0 })).toMatchObject({ zone: 'api' })
    await api.services.remove('store')
  })

  it('stays with it after another zone takes the name of its service', async () => {
    const { manager, api, pay, run } = await openTeams()
    const grant = { service: 'web', zone: 'api' }
    await api.identities.grant(grant)
    const { id } = await run(api, { service: 'web' })
    await pay.services.apply({ name: 'web', handler: 'echo', replicas: 0 })
    await api.tasks.remove(id)
    expect(await api.identities.grant({ ...grant, lifetimeMs: 120_000 })).toMatchObject({ isOwned: true })
    await api.identities.revoke(grant)
    // A grant of another zone's service is not the team's.
    await expect(api.identities.grant(grant)).rejects.toThrowCode('NOT_ALLOWED')
    await manager.identities.grant(grant)
    await expect(api.identities.grant({ ...grant, lifetimeMs: 120_000 })).rejects.toThrowCode('NOT_ALLOWED')
  })
})

describe('the answers to a limited caller', { timeout: 60_000 }, () => {
  it('mask the values of secrets in results, inputs, labels and records', async () => {
    const { manager, api, pay, run } = await openTeams()
    const value = 'quince-lantern-4471'
    await api.secrets.create({ name: 'db', value, labels: { hint: value } })
    await manager.services.apply({ name: 'web', zone: 'api', command: ['serve', value], replicas: 0 })
    const { id, message } = await run(api, { spec: `Basic ${btoa(`shop:${value}`)}` })
    expect(message).toMatch(/^Basic c2hvcD.\*\*\*$/)
    for (const user of [api, pay, manager.as({ name: 'auditor', readOnly: true })]) {
      const seen = [
        user.tasks.list(),
        user.tasks.inspect(id),
        await user.tasks.ended(id),
        user.secrets.list(),
        user.services.list(),
      ]
      for (const answer of seen) expect(JSON.stringify(answer)).toContain('***')
      expect(JSON.stringify(seen)).not.toMatch(/quince|cXVpbmNl|F1aW5jZS/)
    }
    expect(manager.as({ name: 'lead' }).secrets.list()[0]?.labels).toEqual({ hint: value })
  })

  it("confirm no guess of another zone's value or variable", async () => {
    const { api, pay, agent, run } = await openTeams()
    await pay.secrets.create({ name: 'card', value: 'walnut-9920' })
    expect(await run(api, { spec: 'walnut-9920' })).toMatchObject({ spec: 'walnut-9920', message: 'walnut-9920' })
    await api.secrets.create({ name: 'guess', value: 'a', labels: { guess: 'walnut-9920' } })
    await api.services.apply({ name: 'guess', command: ['walnut-9920'], replicas: 0 })
    expect(JSON.stringify([api.secrets.list(), api.services.list(), api.tasks.list()])).not.toContain('***')

    const request = (spec: string) => ({ nodeId: agent.id, key: 'settle', handler: 'echo', spec })
    const { id } = await api.tasks.create(request('4821'))
    for (const step of ['before', 'after']) {
      for (const guess of ['4821', '1111'])
        expect(await outcomeOf(pay.tasks.create(request(guess))), step).toBe('NOT_ALLOWED')
      expect(await api.tasks.create(request('4821'))).toMatchObject({ id })
      if (step === 'before') await api.nodes.evict(agent.id)
    }
  })
})

describe('a publisher with a limited manager', { timeout: 60_000 }, () => {
  it('changes nothing if the manager refuses it, and renews with publishOnly', async () => {
    const { manager, newPath, issue } = await openOperatorRig()
    const options = { directory: newPath(), wrapper: passphraseWrapper('seven plums on a tin roof') }
    const lead = await createPublisher({ ...options, manager })
    await lead.createZone({ zone: 'pay', rescue: 'age1nla7snh0p4tf09j7mmwuhtnxzc7nf4c23p3punprgakfmd5emqps2s0gs9' })
    await lead.seal({ zone: 'pay', name: 'db', value: 'first' })
    const before = [await lead.publicFiles(), await lead.sealedFiles({ zone: 'pay' })]

    const team = await openPublisher({ ...options, manager: manager.as({ name: 'team', zone: 'pay' }) })
    await expect(team.seal({ zone: 'pay', name: 'db', value: 'second' })).rejects.toThrowCode('NOT_ALLOWED')
    await expect(team.addReader({ zone: 'pay', name: 'pool' })).rejects.toThrowCode('NOT_ALLOWED')
    await expect(team.renew()).rejects.toThrowCode('NOT_ALLOWED')
    expect([await team.publicFiles(), await team.sealedFiles({ zone: 'pay' })]).toEqual(before)

    await (await openPublisher({ ...options, manager: await issue('timer', { publishOnly: true }) })).renew()
    const last = []
    for await (const record of manager.audit({ last: 1 })) last.push(record)
    expect(last).toMatchObject([{ by: { name: 'timer' }, operation: 'trust/publish' }])
  })
})

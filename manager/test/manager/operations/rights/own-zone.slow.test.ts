import { createConsole } from 'leastwise/console'
import { connectManager } from 'leastwise/operator'
import { describe, expect, it } from 'vitest'
import { jobClaims } from '../../../../../test/support/jwt-issuer.ts'
import { BASE, ISSUER, signer } from '../../../cluster/support/join-rule-rig.ts'
import { openOperatorRig } from './operator-rig.ts'
import { addOtherZone } from './other-zone.ts'

const LIMIT = { zone: 'api', ownZoneOnly: true }

describe('a user with ownZoneOnly', { timeout: 90_000 }, () => {
  it('finds no other zone in a page of the console, or in the events', async () => {
    const rig = await openOperatorRig({ trustDomain: 'example.org' })
    const { marks } = await addOtherZone(rig)
    const team = rig.manager.as({ name: 'team', ...LIMIT })
    const agent = await rig.joinWith(await team.tokens.create({ role: 'worker' }))
    agent.run('work', () => undefined)
    await team.secrets.create({ name: 'key', value: 'amber' })
    await team.tasks.create({ handler: 'work', secrets: { key: 'key' } }, { readyWithinMs: 20_000 })
    await team.services.apply({ name: 'web', handler: 'work', replicas: 0 })
    const pages = createConsole({ manager: team, authorize: () => true })
    const urls = new Set(['http://localhost/'])
    for (const url of urls) {
      const response = await pages.fetch(new Request(url))
      const page = await response.text()
      expect(response.status, url).toBe(200)
      expect(page, url).not.toMatch(marks)
      for (const [, path = ''] of page.matchAll(/<a [^>]*href="([^"?#:]+)["?#]/g)) urls.add(new URL(path, url).href)
    }
    expect(urls.size).toBeGreaterThan(8)

    const events = []
    for await (const event of team.events())
      if (events.push(event) > 0 && 'operation' in event && event.operation === 'service/apply') break
    expect(events).toContainEqual(expect.objectContaining({ event: 'node-connected', nodeId: agent.id }))
    expect(JSON.stringify(events)).not.toMatch(marks)
  })

  it('can be a CI job, and cannot be created without a zone or with an undefined limit', async () => {
    const { manager, address } = await openOperatorRig()
    const rule = { ...BASE, name: 'deploy', githubRepositoryId: '4711', operator: true }
    const created = await manager.joinRules.create({ ...rule, ...LIMIT })
    expect(created).not.toHaveProperty('readOnly')
    await expect(manager.joinRules.create({ ...rule, zone: 'api' })).rejects.toThrowCode('JOIN_RULE_EXISTS')
    const jwt = () => signer.sign(jobClaims(ISSUER, created.audience, Date.now()))
    const job = await connectManager({ address, join: { cluster: created.cluster, rule: 'deploy', jwt } })
    await manager.secrets.create({ name: 'other', value: 'amber', zone: 'pay' })
    await job.secrets.create({ name: 'own', value: 'birch' })
    expect(await job.secrets.list()).toMatchObject([{ name: 'own' }])
    expect(() => manager.as({ name: 'team', ownZoneOnly: true })).toThrowCode('USAGE')
    expect(() => manager.as({ name: 'team', zone: 'api', ownZoneOnly: undefined as never })).toThrow('ownZoneOnly')
  })
})

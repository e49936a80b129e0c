import { createIdentityFile } from 'leastwise/operator'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { openAgentBed } from '../../cluster/support/agent-bed.ts'

const says = (text: string): unknown => expect.stringContaining(text)
const RULE = { issuer: 'https://issuer.example', claims: { sub: 'shop' } }

describe('secrets.explain', () => {
  it('lists the live join tokens and the join rules that lead to a secret, and no others', async () => {
    const { bed, manager, join } = await openAgentBed()
    await manager.secrets.create({ name: 'licence', value: 'heron', zone: 'edge' })
    await join('used-up', { zone: 'edge' })
    const create = async (terms: object) => (await manager.tokens.create({ role: 'worker', ...terms })).id
    const [edge, ofManager] = [await create({ zone: 'edge' }), await create({ role: 'manager' })]
    for (const terms of [{}, { zone: 'web' }, { zone: 'edge', lifetimeMs: 60_000 }]) await create(terms)
    await manager.tokens.revoke(await create({ zone: 'edge' }))
    for (const zone of ['edge', 'web']) await manager.joinRules.create({ name: zone, zone, ...RULE })
    await bed.advance(61_000)
    const ways = () =>
      manager.secrets.explain('licence').readers.filter(({ kind }) => kind === 'token' || kind === 'join-rule')
    const expected = (how: string) => [
      { kind: 'token', id: edge, why: says(how) },
      { kind: 'token', id: ofManager, why: says('as a manager') },
      { kind: 'join-rule', id: 'edge', why: says(how) },
    ]
    expect(ways()).toEqual(expected('get a task'))
    await manager.secrets.grant('licence', { zone: 'edge' })
    expect(ways()).toEqual(expected("the zone's grant"))
  })

  it('lists operators and their join rules by their rights, and no removed or expired operator', async () => {
    const { bed, manager } = await openAgentBed()
    const issue = async (name: string, terms: object) =>
      await manager.operators.issue({ name, csr: await createIdentityFile(`${tempDir()}/key`), ...terms })
    for (const [name, rights] of Object.entries({
      api: { zone: 'api' },
      web: { zone: 'web' },
      viewer: { readOnly: true },
    })) {
      await issue(name, rights)
      await manager.joinRules.create({ name, operator: true, ...rights, ...RULE })
    }
    for (const name of ['admin', 'removed']) await issue(name, {})
    await issue('expired', { lifetimeMs: 1000 })
    await manager.operators.remove('removed')
    await bed.advance(60_000)
    await manager.secrets.create({ name: 'own', value: 'heron', zone: 'api' })
    await manager.secrets.import('SHARED=otter', { grant: { zone: 'web' } })
    const reasons = (name: string) =>
      Object.fromEntries(
        manager.secrets
          .explain(name)
          .readers.flatMap((one) =>
            one.kind === 'operator' || one.kind === 'join-rule' ? [[`${one.kind} ${one.id}`, one.why]] : [],
          ),
      )
    const [prints, byGrant, byTask] = [says('prints'), says("the zone's grant"), says('get a task')]
    expect(reasons('own')).toEqual({ 'operator admin': prints, 'operator api': prints, 'join-rule api': prints })
    expect(reasons('SHARED')).toEqual({
      'operator admin': prints,
      'operator api': byTask,
      'join-rule api': byTask,
      'operator web': byGrant,
      'join-rule web': byGrant,
    })
  })

  it('lists the source, and a token that leads to another secret with the same path', async () => {
    const { manager } = await openAgentBed()
    for (const zone of ['api', 'web']) await manager.secrets.create({ name: zone, from: 'kept:key', zone })
    const { id } = await manager.tokens.create({ role: 'worker', zone: 'web' })
    expect(manager.secrets.explain('api').readers).toMatchObject([
      { kind: 'manager' },
      { kind: 'token', id, why: says('(secret web)') },
      { kind: 'source', id: 'kept:key' },
    ])
  })
})

describe('nodes.blastRadius', () => {
  it('lists a value from a source and a removed secret after their task and node are gone, but no revoked lease', async () => {
    const { bed, manager, join } = await openAgentBed()
    const [agent, other] = [await join('agent'), await join('other')]
    agent.run('report', () => undefined)
    await manager.secrets.create({ name: 'old', value: 'otter' })
    await bed.advance(1000)
    const { id } = await manager.tasks.create({
      handler: 'report',
      secrets: { a: 'kept:key', b: 'leased:app', c: 'old' },
    })
    await manager.tasks.ended(id)
    await manager.tasks.remove(id)
    await manager.secrets.remove('old')
    await bed.advance(120_000)
    await manager.nodes.evict(agent.id)
    expect(manager.secrets.list()).toEqual([])
    const steps = [
      { kind: 'source', id: 'kept:key' },
      { kind: 'removed-secret', id: 'old' },
    ]
    expect(await manager.nodes.blastRadius(agent.id)).toMatchObject(steps)
    expect((await manager.nodes.blastRadius((await manager.status()).nodeId)).slice(-2)).toMatchObject(steps)
    expect(await manager.nodes.blastRadius(other.id)).toMatchObject([{ kind: 'identity' }])
  })

  it('advises no update for a secret that follows a source or is being rotated', async () => {
    const { manager, join } = await openAgentBed()
    const { id } = await join('agent')
    await manager.secrets.create({ name: 'a', from: 'kept:key' })
    await manager.secrets.create({ name: 'b', from: 'leased:app' })
    await manager.secrets.create({ name: 'c', value: 'one' })
    for (const name of ['a', 'b', 'c']) await manager.secrets.grant(name, { nodeId: id })
    const refuse = (): never => {
      throw new Error('the database is away')
    }
    await expect(manager.secrets.rotate('c', { value: 'two', change: refuse })).rejects.toThrow('away')
    expect((await manager.nodes.blastRadius(id)).slice(1)).toMatchObject([
      { command: ['secret', 'inspect', 'a'], why: says('change it at the source kept:key') },
      { command: ['secret', 'inspect', 'b'], why: says('revoke its lease') },
      { command: ['secret', 'versions', 'c'], why: says('end its rotation') },
    ])
  })

  it('lists the live token with which a worker joined, and leaves its revocation to the operator', async () => {
    const { manager, join } = await openAgentBed()
    const { id, tokenId } = manager.nodes.inspect((await join('agent', { uses: 2 })).id)
    await manager.tokens.create({ role: 'worker' })
    expect((await manager.nodes.blastRadius(id, { change: true })).slice(1)).toEqual([
      { kind: 'token', id: tokenId, why: says('join again'), command: ['token', 'revoke', tokenId] },
    ])
    expect(manager.tokens.list().map(({ state }) => state)).toEqual(['live', 'live'])
  })
})

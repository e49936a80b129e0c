import { describe, expect, it } from 'vitest'
import { openOperatorRig, outcomeOf } from './operator-rig.ts'

const [DB, MAIL, CARD] = ['zK4pQ9wXr2Lm', 'h8VtN3cYs6Bd', 4_111_111_111_111_111]
const WEB = { name: 'web', handler: 'serve', replicas: 0 }

async function openTeam() {
  const rig = await openOperatorRig({ trustDomain: 'example.org', issuer: 'https://id.example' })
  const team = rig.manager.as({ name: 'deploy', zone: 'shop' })
  await team.secrets.import(`STAGE=production\nDB=${DB}\nMAIL=${MAIL}\nCARD=${CARD}`)
  return { ...rig, team, stored: () => rig.manager.services.inspect('web') }
}

describe('a request that is made from a masked answer', { timeout: 60_000 }, () => {
  it('keeps the values of a service, and its revision if only the number of copies changes', async () => {
    const { team, issue, stored } = await openTeam()
    const spec = { queue: 'jobs-production', url: `pg://shop:${DB}@db`, card: CARD, keys: { [DB]: 1 }, all: [DB, MAIL] }
    await team.services.apply({ ...WEB, spec })
    const shown = team.services.inspect('web').spec as object
    expect(shown).toEqual({ ...spec, url: 'pg://shop:***@db', card: '***', keys: { '***': 1 }, all: ['***', '***'] })
    for (const caller of [team, await issue('job', { zone: 'shop' })]) {
      await caller.services.apply({ ...WEB, zone: 'shop', spec: shown, replicas: 2 })
      expect(stored()).toMatchObject({ spec, replicas: 2, revision: 1 })
    }
    await team.services.apply({ ...WEB, spec: { ...shown, queue: 'other', title: '*** sale ***' } })
    expect(stored().spec).toEqual({ ...spec, queue: 'other', title: '*** sale ***' })
  })

  it('keeps the values in a list whose other items are added, moved or changed', async () => {
    const { team, stored } = await openTeam()
    const apply = async (...command: string[]) => await team.services.apply({ name: 'web', command, replicas: 0 })
    await apply('serve', `--db=${DB}`, `--mail=${MAIL}`)
    await apply('serve', '-v', '--mail=***', '--db=***')
    expect(stored().command).toEqual(['serve', '-v', `--mail=${MAIL}`, `--db=${DB}`])

    const logins = (first: string, second: string, port: number) => [
      { user: 'db', password: first, port },
      { user: 'mail', password: second, port: 25 },
    ]
    await team.services.apply({ ...WEB, spec: logins(DB, MAIL, 1) })
    await team.services.apply({ ...WEB, spec: logins('***', '***', 2) })
    expect(stored().spec).toEqual(logins(DB, MAIL, 2))
    const movedAndChanged = logins('***', '***', 3).toReversed()
    await expect(team.services.apply({ ...WEB, spec: movedAndChanged })).rejects.toThrowCode('USAGE')
  })

  it.each([
    ['has edited the masked text', { url: 'pg://shop:***@other', all: ['***', '***'] }],
    ['has moved it', { address: 'pg://shop:***@db', all: ['***', '***'] }],
    ['has removed one of two items that look the same', { url: 'pg://shop:***@db', all: ['***'] }],
  ])('is refused if the caller %s', async (_, changed) => {
    const { team, stored } = await openTeam()
    const spec = { url: `pg://shop:${DB}@db`, all: [DB, MAIL] }
    await team.services.apply({ ...WEB, spec })
    await expect(team.services.apply({ ...WEB, spec: changed })).rejects.toThrowCode('USAGE')
    expect(stored().spec).toEqual(spec)
  })

  it('is refused as another service or a new task, and other stars are stored as they are', async () => {
    const { manager, team, joinWith, stored } = await openTeam()
    const agent = await joinWith(await team.tokens.create({ role: 'worker' }))
    for (const handler of ['serve', 'job']) agent.run(handler, () => undefined)
    const run = async (handler: string, spec: unknown) =>
      await team.tasks.create({ handler, spec }, { readyWithinMs: 20_000 })
    await team.services.apply({ ...WEB, spec: { password: DB, title: 'a long title' } })
    const { spec } = team.services.inspect('web')
    const { id } = await run('job', { login: `shop:${MAIL}` })
    const copies = [
      outcomeOf(team.services.apply({ ...WEB, name: 'copy', spec })),
      outcomeOf(run('serve', spec)),
      outcomeOf(run('job', team.tasks.inspect(id).spec)),
    ]
    expect(await Promise.all(copies)).toEqual(['USAGE', 'USAGE', 'USAGE'])

    expect(manager.tasks.inspect((await run('serve', { rule: '***' })).id).spec).toEqual({ rule: '***' })
    await team.services.apply({ ...WEB, spec: { password: '***', title: '***' } })
    expect(stored().spec).toEqual({ password: DB, title: '***' })
  })

  it("tells a zone nothing about another zone's values or hidden services", async () => {
    const { manager, team, stored } = await openTeam()
    const other = manager.as({ name: 'other', zone: 'blog', ownZoneOnly: true })
    await team.services.apply({ ...WEB, name: 'hidden', spec: { password: DB } })
    await other.services.apply({ ...WEB, spec: { password: DB } })
    await other.services.apply({ ...WEB, spec: { password: '***' } })
    expect(stored().spec).toEqual({ password: '***' })
  })

  it("keeps a grant's audiences and a secret's labels", async () => {
    const { manager, team } = await openTeam()
    const grant = { service: 'web', zone: 'shop' }
    await team.identities.grant({ ...grant, audiences: [`api://${DB}`] })
    expect(team.identities.list()).toMatchObject([{ audiences: ['api://***'] }])
    await team.identities.grant({ ...grant, audiences: ['vault', 'api://***'] })
    expect(manager.identities.list()).toMatchObject([{ audiences: [`api://${DB}`, 'vault'] }])

    await team.secrets.create({ name: 'note', value: 'first', labels: { client: DB } })
    const { labels } = team.secrets.inspect('note')
    expect(labels).toEqual({ client: '***' })
    await team.secrets.create({ name: 'note', value: 'second', labels, replace: true })
    expect(manager.secrets.inspect('note').labels).toEqual({ client: DB })
  })
})

it('a caller with all rights overwrites a pasted value with stars, also after a limited caller has read it', async () => {
  const { manager, team, issue, stored } = await openTeam()
  for (const admin of [manager, manager.as({ name: 'root' }), await issue('admin', {})])
    for (const spec of [{ password: '***' }, { banner: '*** closed ***' }]) {
      await team.services.apply({ ...WEB, spec: { password: DB } })
      expect(team.services.inspect('web').spec).toEqual({ password: '***' })
      await admin.services.apply({ ...WEB, zone: 'shop', spec })
      expect(stored().spec).toEqual(spec)
    }

  const grant = { service: 'web', zone: 'shop' }
  for (const audience of [DB, '***']) await manager.identities.grant({ ...grant, audiences: [`api://${audience}`] })
  expect(manager.identities.list()).toMatchObject([{ audiences: ['api://***'] }])
  await manager.secrets.create({ name: 'note', value: 'first', labels: { client: DB } })
  await manager.secrets.create({ name: 'note', value: 'second', labels: { client: '***' }, replace: true })
  expect(manager.secrets.inspect('note').labels).toEqual({ client: '***' })
})

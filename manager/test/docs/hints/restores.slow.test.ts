import { describe, expect, it } from 'vitest'
import { BUILDS } from '../../cluster/support/join-rule-rig.ts'
import { findCall, pageFrom } from './calls.ts'
import { follow, openCluster, VIEWS } from './support.ts'

async function suspendNode(view: (typeof VIEWS)[number]) {
  const cluster = await openCluster(view)
  const { manager, join, evict, backUp, soon, stateOf, bystander } = cluster
  const node = await join('node')
  const restore = await backUp()
  await node.agent.close()
  await manager().nodes.renew(manager().id)
  await evict(node.id, bystander)
  await restore()
  await soon('the report', () => stateOf(node) === 'suspended')
  return { ...cluster, node }
}

describe.each(VIEWS)('after a restore, the hint of %s', (view) => {
  it('dismisses the warning without ending a suspension, and repeats a removal', async () => {
    const { cure, node, stateOf, isEvicted } = await suspendNode(view)
    await cure('restored or rolled back', 'cluster dismiss-restore')
    expect(stateOf(node)).toBe('suspended')
    await cure('Nodes report', 'node rm', { ID: node.id })
    expect(isEvicted(node.id)).toBe(true)
  })

  it('says to send the newest signatures', async () => {
    const { backUp, problem } = await openCluster(view)
    const restore = await backUp()
    await restore()
    expect(findCall(await problem('restored or rolled back'), 'trust renew')).toBe('trust renew DIR')
  })

  it('ends a lost value, and keeps the other grants of its secret', async () => {
    const { manager, join, backUp, cure } = await openCluster(view)
    const [{ id, agent }, restore] = [await join('node'), await backUp()]
    await manager().secrets.grant('other', { zone: 'api' })
    await manager().secrets.import('newer=egret', { grant: { zone: 'api' } })
    await agent.secrets.env()
    await restore()
    await cure('other on', 'secret revoke', { NAME: 'other', NODE: id })
    await cure('newer on', 'secret rm', { NAME: 'newer' })
    await expect.poll(async () => await agent.secrets.env(), { timeout: 30_000 }).toEqual({ db: 'birch' })
  })

  it('replaces a newer value, and keeps the limits of its secret', async () => {
    const { manager, join, backUp, cure, soon } = await openCluster(view)
    await manager().secrets.create({ name: 'pay', value: 'one', zone: 'api', labels: { team: 'shop' } })
    const { zones, labels, grants } = await manager().secrets.grant('pay', { zone: 'api' })
    const { agent } = await join('node')
    const has = async (value: string) => await soon(value, async () => String(await agent.secrets.get('pay')) === value)
    await has('one')
    const restore = await backUp()
    await manager().secrets.update('pay', 'two')
    await has('two')
    await restore()
    await cure('holds a newer value', 'secret update', { FILE: 'three' }, 'three')
    await has('three')
    expect(manager().secrets.inspect('pay')).toMatchObject({ zones, labels, grants })
  })
})

it('the first command on the page of a suspended node removes it', async () => {
  const { show, node, isEvicted, expectKept } = await suspendNode('console')
  await follow(await show(`/nodes/${node.id}`), 'node')
  expect(isEvicted(node.id)).toBe(true)
  await expectKept()
})

it('the approval on the page of a suspended node keeps its zone and labels', async () => {
  const { manager, show, node, start, read } = await suspendNode('console')
  await follow(await show(`/nodes/${node.id}`), 'node approve')
  expect(await read(await start('node'))).toBe('birch')
  expect(manager().nodes.inspect(node.id)).toMatchObject({ zone: 'api', labels: { name: 'node' } })
})

it.each(['When something breaks', 'What to check after a restore'])(
  'the approval in "%s" admits only the nodes of its zone',
  async (heading) => {
    const { manager, join, backUp, soon, problem, isReady, read } = await openCluster()
    const restore = await backUp()
    const [node, stranger] = [await join('node'), await join('stranger', { zone: 'pay' })]
    await restore()
    expect(await follow(await problem('2 nodes wait'), 'node waiting')).toContain(node.id)
    await follow(pageFrom('operations/recovery.md', heading), 'node approve --all', { ZONE: 'api' })
    await soon('the return', () => isReady(node))
    expect([await read(node), manager().nodes.waiting()]).toMatchObject(['birch', [{ id: stranger.id }]])
  },
)

it('the checks of the page on backups end only the rights that they name', async () => {
  const { manager, backUp, warning, expectKept } = await openCluster()
  const create = async () => (await manager().tokens.create({ role: 'worker' })).id
  const text = pageFrom('operations/recovery.md', 'What to check after a restore')
  const [ID, kept] = [await create(), await create()]
  for (const name of ['former', 'kept']) await manager().joinRules.create({ ...BUILDS, name })
  await manager().secrets.grant('other', { zone: 'api' })
  await (await backUp())()
  expect(await follow(text, 'token ls')).toContain(ID)
  await follow(text, 'token revoke', { ID })
  expect(
    manager()
      .tokens.list()
      .filter(({ state }) => state === 'live'),
  ).toMatchObject([{ id: kept }])
  expect(await follow(text, 'join-rule ls')).toContain('former')
  await follow(text, 'join-rule rm', { NAME: 'former' })
  expect(manager().joinRules.list()).toMatchObject([{ name: 'kept' }])
  await follow(text, 'secret revoke', { NAME: 'other', ZONE: 'api' })
  await follow(text, 'secret update NAME', { NAME: 'db', VALUE: 'elm' })
  expect(manager().secrets.inspect('db')).toMatchObject({ sizeBytes: 3, zones: ['api'] })
  await follow(text, 'cluster dismiss-restore')
  expect(await warning('restored')).toBeUndefined()
  await expectKept()
})

import { errorCodeOf } from '@leastwise/contract'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished } from 'vitest'
import { until } from '../../../../../test/support/until.ts'
import { BUILDS, clusterWith, HOUR_MS } from '../../../cluster/support/join-rule-rig.ts'
import { openBed } from './restore-bed.ts'

type Cluster = Awaited<ReturnType<typeof openBed>>
type Machine = Awaited<ReturnType<Cluster['start']>>

/** Follows a secret as a running program does. The list ends with the code of a refusal. */
async function follow({ soon }: Cluster, { agent }: Machine, name: string): Promise<readonly string[]> {
  const seen: string[] = []
  const run = async (): Promise<void> => {
    for await (const value of agent.secrets.watch(name)) seen.push(String(value))
  }
  run().catch((error: unknown) => seen.push(errorCodeOf(error) ?? ''))
  await soon('the first value', () => seen.length > 0)
  return seen
}

/** A node reads `PAY`. The restore loses the grant, and with `secret` also the secret. */
async function loseValue(lost: 'grant' | 'secret') {
  const cluster = await openBed()
  const { manager, join, backUp, soon, warning } = cluster
  const node = await join('one')
  const create = async (value = 'heron') => await manager().secrets.create({ name: 'PAY', value })
  if (lost === 'grant') await create()
  const restore = await backUp()
  if (lost === 'secret') await create()
  await manager().secrets.grant('PAY', { zone: 'api' })
  const seen = await follow(cluster, node, 'PAY')
  await restore()
  await soon('the warning', async () => (await warning('secrets-lost')) !== undefined)
  await soon('the assignments', async () => (await cluster.read(node)) === 'birch')
  return { ...cluster, node, seen, create }
}

describe.each(['secret', 'grant'] as const)('a value whose %s a restore has lost', (lost) => {
  it('stays over a restart of the manager, with its name in secrets.env, until it is granted again', async () => {
    const { manager, restart, soon, warning, create, read, node, seen } = await loseValue(lost)
    await restart()
    await manager().secrets.update('db', 'cedar')
    await soon('the assignments', async () => (await read(node)) === 'cedar')
    expect(await warning('secrets-lost')).toEqual({ kind: 'secrets-lost', count: 1, some: [`pay on ${node.id}`] })
    expect([await node.agent.secrets.env(), seen]).toEqual([{ db: 'cedar', PAY: 'heron' }, ['heron']])
    if (lost === 'secret') await create('egret')
    await manager().secrets.grant('PAY', { zone: 'api' })
    await manager().secrets.update('PAY', 'stork')
    await soon('the new value', () => seen.at(-1) === 'stork')
    expect(await warning('secrets-lost')).toBeUndefined()
  })

  it('ends when an operator revokes or removes it', async () => {
    const { manager, soon, warning, seen } = await loseValue(lost)
    await (lost === 'secret' ? manager().secrets.remove('pay') : manager().secrets.revoke('pay', { zone: 'api' }))
    await soon('the end', () => seen.length > 1)
    expect([seen, await warning('secrets-lost')]).toEqual([['heron', 'SECRET_NOT_GRANTED'], undefined])
  })
})

it('a secret whose grant a restore has lost counts as used, and its revocation as a change', async () => {
  const { manager, warning } = await loseValue('grant')
  expect(await warning('secrets-unused')).toBeUndefined()
  const revoke = async (zone: string) => (await manager().secrets.revoke('pay', { zone })).nothingRevoked
  expect([await revoke('other'), await revoke('api'), await revoke('api')]).toEqual([true, undefined, true])
  expect(await warning('secrets-unused')).toMatchObject({ some: ['PAY'] })
})

it('a value stays if it was revoked before the backup, and granted again after it', async () => {
  const cluster = await openBed()
  const { manager, join, backUp, soon, read } = cluster
  const node = await join('one')
  const grant = async () => await manager().secrets.import('pay=heron', { grant: { zone: 'api' } })
  const hasReported = (state: string) =>
    manager()
      .secrets.receipts()
      .some((one) => one.state === state)
  await grant()
  const first = await follow(cluster, node, 'pay')
  await soon('the report', () => hasReported('held'))
  await manager().secrets.revoke('pay')
  await soon('the wipe', () => first.length > 1 && hasReported('wiped'))
  const restore = await backUp()
  await grant()
  const seen = await follow(cluster, node, 'pay')
  await restore()
  await soon('the assignments', async () => (await read(node)) === 'birch')
  expect([seen, String(await node.agent.secrets.get('pay'))]).toEqual([['heron'], 'heron'])
})

it.each(['revoked', 'removed'])('a node that was cut off drops a value that was %s meanwhile', async (how) => {
  const cluster = await openBed()
  const { bed, manager, join, soon, warning, managerEvents } = cluster
  const node = await join('one')
  const seen = await follow(cluster, node, 'db')
  const reconnect = bed.disconnect(node)
  await manager().secrets.revoke('db')
  if (how === 'removed') await manager().secrets.remove('db')
  reconnect()
  await soon('the end', () => seen.length > 1)
  expect([seen, await warning('secrets-lost')]).toEqual([['amber', 'SECRET_NOT_GRANTED'], undefined])
  expect(managerEvents).not.toContain('rollback-detected')
})

it('a node of a join rule drops a value that was revoked while it was cut off for three days', async () => {
  const bed = createTestbed()
  onTestFinished(bed.close)
  const { manager, open, workers } = await clusterWith(bed, BUILDS)
  const node = await open('till')
  await manager.secrets.import('db=heron', { grant: { zone: 'ci' } })
  await node.secrets.get('db')
  const reconnect = bed.disconnect(node)
  await bed.advance(36 * HOUR_MS)
  await manager.secrets.revoke('db')
  await bed.advance(36 * HOUR_MS)
  expect([workers(), manager.nodes.evictions().nodes]).toEqual([[], []])
  reconnect()
  await until('the session', () => bed.advance(10_000).then(() => manager.nodes.list({ state: 'ready' }).length > 1))
  await until('the end of the value', () =>
    node.secrets.get('db').then(
      () => false,
      () => true,
    ),
  )
  expect((await manager.status()).cluster?.warnings.map(({ kind }) => kind)).not.toContain('restored')
})

it('the warning secrets-lost is sorted, and gives no secret a second place while another has none', async () => {
  const cluster = await openBed()
  const { manager, join, backUp, soon, warning } = cluster
  const nodes = [await join('one'), await join('two'), await join('three')]
  const restore = await backUp()
  await manager().secrets.import('mail=heron\npay=egret', { grant: { zone: 'api' } })
  for (const node of nodes) for (const name of ['mail', 'pay']) await follow(cluster, node, name)
  await restore()
  await soon('the warning', async () => (await warning('secrets-lost'))?.count === 6)
  expect((await warning('secrets-lost'))?.some.map((item) => item.split(' ')[0])).toEqual(['mail', 'mail', 'pay'])
})

it('a node that joins again with a fleet token keeps its values, until they are granted or revoked', async () => {
  const cluster = await openBed()
  const { manager, start, backUp, restart, soon, warning, read } = cluster
  const { token } = await manager().tokens.create({ role: 'worker', zone: 'api', uses: Infinity })
  const restore = await backUp()
  const node = await start('new', { token })
  await manager().secrets.import('one=heron\ntwo=egret', { grant: { zone: 'api' } })
  const [one, two] = [await follow(cluster, node, 'one'), await follow(cluster, node, 'two')]
  await read(node)
  await restore()
  await soon('the new identity', async () => node.agent.id !== node.id && (await read(node)) === 'birch')
  expect([one, two, await warning('secrets-lost')]).toMatchObject([['heron'], ['egret'], { count: 2 }])
  await restart()
  await soon('the warning', async () => (await warning('secrets-lost')) !== undefined)
  await manager().secrets.import('one=stork', { grant: { zone: 'api' } })
  await manager().secrets.remove('two')
  await soon('both changes', () => one.length > 1 && two.length > 1)
  expect([one, two]).toEqual([
    ['heron', 'stork'],
    ['egret', 'SECRET_NOT_GRANTED'],
  ])
})

it('with learnFromNodes: false, a node drops a value that the log lacks', async () => {
  const cluster = await openBed()
  const { manager, join, backUp, soon } = cluster
  const node = await join('one')
  const restore = await backUp()
  await manager().secrets.import('pay=heron', { grant: { zone: 'api' } })
  const seen = await follow(cluster, node, 'pay')
  await restore({ learnFromNodes: false })
  await soon('the end', () => seen.length > 1)
  expect(seen).toEqual(['heron', 'SECRET_NOT_GRANTED'])
})

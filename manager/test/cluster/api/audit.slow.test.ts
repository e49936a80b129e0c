import { once } from 'node:events'
import { verifyAudit, verifyReceipts } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished } from 'vitest'
import { readRecords, summarize } from '../support/audit-records.ts'
import { BUILDS, clusterWith, HOUR_MS, MANAGER, PODS } from '../support/join-rule-rig.ts'

async function startCluster() {
  const bed = createTestbed()
  onTestFinished(bed.close)
  const rig = await clusterWith(bed, PODS)
  const join = async (directory: string) => {
    const { id, token } = await rig.manager.tokens.create({ role: 'worker', zone: 'web', labels: { disk: 'ssd' } })
    return { tokenId: id, node: await bed.openNode({ directory, managers: [MANAGER.listen], token }) }
  }
  return { ...rig, bed, join }
}

describe('the audit trail', () => {
  it('has one record for each change, with its target and without any value', async () => {
    const { manager, join, events } = await startCluster()
    const { secrets, tokens, nodes, services, tasks, joinRules } = manager
    const { node, tokenId } = await join('node')
    node.run('serve', async (_task, { signal }) => {
      await once(signal, 'abort')
    })
    const task = await tasks.create({ handler: 'serve', spec: 'hidden' }, { readyWithinMs: 30_000 })
    const changes: Readonly<Record<string, () => Promise<unknown>>> = {
      'secret/create db': () => secrets.create({ name: 'db', value: 'hidden-1' }),
      'secret/update db': () => secrets.update('db', 'hidden-2'),
      'secret/rollback db': () => secrets.rollback('db'),
      'secret/retire db': () => secrets.retire('db', 2),
      'secret/grant db': () => secrets.grant('db', { zone: 'web' }),
      'secret/revoke db': () => secrets.revoke('db', { zone: 'web' }),
      'secret/rm db': () => secrets.remove('db'),
      'secret/import A,B': () => secrets.import('A=hidden\nB=hidden', { grant: { zone: 'web' } }),
      'service/apply shop': () => services.apply({ name: 'shop', replicas: 0, command: ['sh', 'hidden'] }),
      'service/restart shop': () => services.restart('shop'),
      'service/rm shop': () => services.remove('shop'),
      [`task/rm ${task.id}`]: () => tasks.remove(task.id),
      [`token/revoke ${tokenId}`]: () => tokens.revoke(tokenId),
      'join-rule/create builds': () => joinRules.create(BUILDS),
      'join-rule/rm builds': () => joinRules.remove('builds'),
      'cluster/update taskHistory': () => manager.settings.update({ taskHistory: 7 }),
      [`node/label ${node.id}`]: () => nodes.label(node.id, { set: { rack: '4' } }),
      [`node/drain ${node.id}`]: () => nodes.drain(node.id),
      [`node/undrain ${node.id}`]: () => nodes.undrain(node.id),
      [`node/renew ${node.id}`]: () => nodes.renew(node.id),
      [`node/renew ${manager.id}`]: () => nodes.renew(manager.id),
      [`node/rm ${node.id}`]: () => nodes.evict(node.id),
      'root/rotate root': () => manager.root.rotate(),
    }
    const after = (await readRecords(manager)).length
    for (const change of Object.values(changes)) await change()
    expect((await readRecords(manager, { after })).map(summarize)).toEqual(
      Object.keys(changes).map((one) => `program ${one}`),
    )
    const all = await readRecords(manager)
    expect(JSON.stringify(all)).not.toMatch(/hidden|SWMTKN|BEGIN|task\/run/)
    expect(events.filter(({ event }) => event === 'changed')).toMatchObject(all.map(({ at: _, ...record }) => record))
  })

  it('has no record for a refused call, or for a call that changes nothing', async () => {
    const { manager } = await startCluster()
    const importSecret = async () => await manager.secrets.import('A=one', { grant: { zone: 'web' } })
    await importSecret()
    const before = await readRecords(manager)
    await importSecret()
    await manager.secrets.grant('A', { zone: 'web' })
    await expect(manager.secrets.remove('A')).rejects.toThrowCode('SECRET_IN_USE')
    expect(await readRecords(manager)).toEqual(before)
  })

  it('tells the new version of a secret from the retired one, and has its range in the metrics', async () => {
    const { manager } = await startCluster()
    await manager.secrets.create({ name: 'db', value: 'one' })
    await manager.secrets.update('db', 'two', { keep: 0 })
    expect(await readRecords(manager, { last: 1 })).toMatchObject([{ targets: [{ version: 2, retired: 1 }] }])
    expect(manager.metrics().match(/^.*"audit".*$/gm)).toEqual([
      'leastwise_records_first{of="audit"} 1',
      'leastwise_records_last{of="audit"} 3',
    ])
  })

  it('records the tasks of a named user, and its reads of their output', async () => {
    const { manager, join } = await startCluster()
    const { node } = await join('node')
    node.run('report', () => undefined)
    const { tasks } = manager.as({ name: 'team', zone: 'web' })
    const { id } = await tasks.create({ handler: 'report', zone: 'web' }, { readyWithinMs: 30_000 })
    await tasks.ended(id)
    await tasks.output(id)[Symbol.asyncIterator]().next()
    expect((await readRecords(manager, { after: 3 })).map(summarize)).toEqual([
      `team task/run ${id}`,
      `team task/logs ${id}`,
    ])
  })

  it('says how each node has joined and left, also when the node is gone', async () => {
    const { manager, bed, join, open, pod } = await startCluster()
    const { node, tokenId } = await join('node')
    await node.leave()
    const runner = await open('pod', pod('uid-1'))
    const { id } = runner
    bed.disconnect(runner)
    await bed.advance(HOUR_MS)
    const [subject, labels] = ['system:serviceaccount:jobs:runner', 'disk=ssd']
    expect(await readRecords(manager, { after: 2 })).toMatchObject([
      { operation: 'node/join', by: { id: node.id }, targets: [{ id: node.id, zone: 'web', token: tokenId, labels }] },
      { operation: 'node/leave', by: { id: node.id }, targets: [{ id: node.id }] },
      { operation: 'node/join', targets: [{ id, rule: 'pods', subject, pod: expect.any(String) as string }] },
      { operation: 'node/rm', by: { kind: 'manager' }, targets: [{ id, reason: 'away for too long' }] },
    ])
  })

  it('can be followed from a number, until the signal aborts or the manager closes', async () => {
    const { manager } = await startCluster()
    const stop = new AbortController()
    const [first, second] = [
      manager.audit({ after: 1, follow: true, signal: stop.signal }),
      manager.audit({ follow: true }),
    ]
    const waiting = first.next()
    await Promise.all(['a', 'b'].map((name) => manager.secrets.create({ name, value: 'x' })))
    expect([(await waiting).value, (await first.next()).value]).toEqual(await readRecords(manager, { last: 2 }))
    stop.abort(new Error('enough'))
    await expect(first.next()).rejects.toThrow('enough')
    await expect(readRecords(manager, { after: -1 })).rejects.toThrow(TypeError)
    await Promise.all([
      expect(readRecords({ audit: () => second })).rejects.toThrowCode('MANAGER_NOT_RUNNING'),
      manager.close(),
    ])
  })

  it('refuses an export that was edited, shortened, or is a file of receipts', async () => {
    const { manager } = await startCluster()
    const { trustBundle } = manager
    await manager.secrets.create({ name: 'db', value: 'x' })
    const file = await manager.signedAudit()
    expect(await verifyAudit(file, { trustBundle })).toMatchObject({ first: 1, last: 2, managerId: manager.id })
    const shortened = [1, 2, 3].map((at) => file.split('\n').toSpliced(at, 1).join('\n'))
    for (const text of ['', file.replace('program', 'socket'), ...shortened, await manager.secrets.signedReceipts()])
      await expect(verifyAudit(text, { trustBundle })).rejects.toThrowCode('AUDIT_ALTERED')
    await expect(verifyReceipts(file, { trustBundle })).rejects.toThrowCode('RECEIPTS_ALTERED')
  })

  it('records a restore, and reveals lost records to the holder of a later hash', async () => {
    const { manager, bed, openManager } = await startCluster()
    const { trustBundle } = manager
    const early = await verifyAudit(await manager.signedAudit(), { trustBundle })
    await manager.close()
    const restore = await bed.backUp('manager')
    const second = await openManager()
    for (const name of ['a', 'b']) await second.secrets.create({ name, value: 'x' })
    const late = await verifyAudit(await second.signedAudit(), { trustBundle, after: early.hash })
    await second.close()
    await restore()
    const restored = await openManager()
    const records = await readRecords(restored, { after: 1 })
    const number = records[0]?.at ?? 0
    expect(records).toMatchObject([{ number, operation: 'restore' }])
    const file = await restored.signedAudit()
    expect((await verifyAudit(file, { trustBundle, after: early.hash })).last).toBe(2)
    await expect(verifyAudit(file, { trustBundle, after: late.hash })).rejects.toThrowCode('AUDIT_ALTERED')
    // A collector that has the lost records gets each new one.
    await restored.secrets.create({ name: 'c', value: 'x' })
    expect(await readRecords(restored, { after: late.last })).toMatchObject([{ number }, { number: number + 1 }])
    expect(await readRecords(restored, { last: 1 })).toMatchObject([{ number: number + 1 }])
    expect(restored.metrics()).toContain(`leastwise_records_last{of="audit"} ${number + 1}`)
    await expect(readRecords(restored, { after: number + 2 })).rejects.toThrowCode('NOT_FOUND')
  })
})

it('reports refused reads of secrets, and a node cannot flood the events or the trail with them', async () => {
  const { manager, join, events } = await startCluster()
  const [{ node: noisy }, { node: quiet }] = [await join('noisy'), await join('quiet')]
  const before = await readRecords(manager)
  await Promise.allSettled(Array.from({ length: 100 }, (_, at) => noisy.secrets.get(`guess-${at}`)))
  for (const name of ['db', 'db']) await expect(quiet.secrets.get(name)).rejects.toThrowCode('SECRET_NOT_GRANTED')
  const refusalsOf = (id: string) => events.filter((one) => one.event === 'secret-refused' && one.nodeId === id)
  expect(refusalsOf(noisy.id)).toHaveLength(16)
  expect(refusalsOf(quiet.id)).toMatchObject([{ secret: 'db', code: 'SECRET_NOT_GRANTED' }])
  expect(await readRecords(manager)).toEqual(before)
})

it('records a setting from the options of a manager, and emits no event before ready', async () => {
  await using bed = createTestbed()
  const manager = await bed.openManager({ ...MANAGER, trustDomain: 'example.org' })
  expect((await readRecords(manager)).map(summarize)).toEqual(['manager cluster/update trustDomain'])
  expect((await manager.events().next()).value).toMatchObject({ event: 'ready' })
})

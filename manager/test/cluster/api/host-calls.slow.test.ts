import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Manager, openManager, openNode } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, expectTypeOf, it } from 'vitest'

const cluster = async () => {
  const { openManager: open, openNode: join_ } = createTestbed()
  const manager = await open({ directory: 'manager', listen: '127.0.0.1:1' })
  const worker = async (directory: string) => {
    const { token } = await manager.tokens.create({ role: 'worker' })
    const node = await join_({ directory, managers: [manager.address], token })
    node.run(async ({ id }) => await Promise.resolve({ message: id }))
    return node
  }
  return { manager, worker, openNode: join_ }
}

describe('the manager API', () => {
  it('tasks.create chooses the worker with the fewest tasks, and rejects if no worker is ready', async () => {
    const { manager, worker } = await cluster()
    await expect(manager.tasks.create({ spec: 1 })).rejects.toMatchObject({ code: 'NO_NODE_READY' })
    const nodes = [await worker('a'), await worker('b')]
    const tasks = [await manager.tasks.create({ spec: 1 }), await manager.tasks.create({ spec: 2 })]
    expect(tasks.map(({ nodeId }) => nodeId).sort()).toEqual(nodes.map(({ id }) => id).sort())
    for (const { id } of tasks) expect((await manager.tasks.ended(id)).state).toBe('complete')
    for (const node of nodes) await node.close()
    await manager.close()
  })

  it('a manager with application state is assignable to the type Manager', () => {
    const jobs = { initial: 0, decide: (_count: number, more: number) => [more], evolve: (count: number) => count }
    expectTypeOf<Manager<{ readonly jobs: typeof jobs }>>().toExtend<Manager>()
    expectTypeOf<Awaited<ReturnType<typeof openManager>>>().toExtend<Manager>()
  })

  it('tasks.create waits up to readyWithinMs for a ready worker', async () => {
    const { manager, worker } = await cluster()
    const none = manager.tasks.create({ spec: 1 }, { readyWithinMs: 300 })
    await expect(none).rejects.toMatchObject({ code: 'NO_NODE_READY' })
    const signal = AbortSignal.abort(new Error('enough'))
    await expect(manager.tasks.create({ spec: 1 }, { readyWithinMs: 60_000, signal })).rejects.toThrow('enough')
    const waiting = manager.tasks.create({ spec: { job: 1 } }, { readyWithinMs: 60_000 })
    const node = await worker('late')
    const { id, spec } = await waiting
    expect(spec).toEqual({ job: 1 })
    expect(await manager.tasks.ended(id)).toMatchObject({ nodeId: node.id, state: 'complete', spec: { job: 1 } })
    await node.close()
    await expect(manager.tasks.create({ spec: 2 }, { readyWithinMs: 1, wait: true } as never)).rejects.toThrow(/"wait"/)
    await manager.close()
  })

  it('rejects an option whose value is undefined', async () => {
    const { manager } = await cluster()
    await expect(manager.tasks.create({ spec: 1, zone: undefined as never })).rejects.toThrow(/zone is undefined/)
    const secret = { name: 'db', value: undefined as never }
    await expect(manager.secrets.create(secret)).rejects.toThrow(/value is undefined/)
    await expect(manager.tokens.create(undefined as never)).rejects.toThrow('the options must be an object')
    for (const secrets of [{ a: 'db,mode=0444' }, { 'a,uid=0': 'db' }])
      await expect(manager.tasks.create({ spec: 1, secrets })).rejects.toThrow(/name with a comma/)
    await expect(manager.tasks.create({ spec: 1, secrets: ['db'] as never })).rejects.toThrow(/names by files/)
    await manager.close()
  })

  it('secrets.create accepts an existing name only if the value and the options are the same', async () => {
    const { manager } = await cluster()
    const secret = { name: 'db', value: 'heron', labels: { team: 'shop' } }
    const first = await manager.secrets.create(secret)
    expect(await manager.secrets.create(secret)).toEqual(first)
    expect(await manager.secrets.create({ ...secret, value: new TextEncoder().encode('heron') })).toEqual(first)
    for (const other of [{ value: 'egret' }, { labels: {} }, { name: 'DB' }, { zone: 'eu' }])
      await expect(manager.secrets.create({ ...secret, ...other })).rejects.toMatchObject({ code: 'SECRET_EXISTS' })
    expect(manager.secrets.list()).toHaveLength(1)
    await manager.close()
  })

  it('secrets.create with replace: true replaces a secret only if no task uses the secret', async () => {
    const { manager, worker } = await cluster()
    const first = await manager.secrets.create({ name: 'db', value: 'heron', replace: true })
    expect(await manager.secrets.create({ name: 'db', value: 'heron', replace: true })).toEqual(first)
    const node = await worker('a')
    await node.close()
    const { id } = await manager.tasks.create({ nodeId: node.id, spec: 1, secrets: { db: 'db' } })
    const egret = { name: 'DB', value: 'an egret', replace: true }
    await expect(manager.secrets.create(egret)).rejects.toMatchObject({ code: 'SECRET_IN_USE' })
    expect(manager.secrets.list()).toEqual([{ ...first, users: [id] }])
    await manager.tasks.remove(id)
    await manager.secrets.create(egret)
    expect(manager.secrets.list()).toEqual([expect.objectContaining({ name: 'DB', sizeBytes: 8 })])
    await manager.close()
  })

  it('secrets.update and secrets.rollback work while a task uses the secret, and their results contain no secret value', async () => {
    const { manager, worker } = await cluster()
    const first = await manager.secrets.create({ name: 'db', value: 'heron' })
    const node = await worker('a')
    await node.close()
    const { id } = await manager.tasks.create({ nodeId: node.id, spec: 1, secrets: { db: 'db' } })
    const { secrets } = manager
    expect(await secrets.update('db', 'an egret')).toMatchObject({ id: first.id, valueVersion: 2, users: [id] })
    expect(await secrets.rollback(first.id)).toMatchObject({ valueVersion: 3, sizeBytes: 5 })
    await expect(secrets.retire('db', 1)).rejects.toMatchObject({ code: 'SECRET_IN_USE' })
    await secrets.retire('db', 2)
    expect(secrets.versions('DB').map(({ valueVersion, state }) => [valueVersion, state])).toEqual([
      [3, 'current'],
      [2, 'retired'],
      [1, 'former'],
    ])
    expect(JSON.stringify([secrets.versions('db'), secrets.list()])).not.toMatch(/heron|egret|aGVyb24/)
    await expect(secrets.rollback('db', { to: 2 })).rejects.toMatchObject({ code: 'SECRET_VERSION_UNKNOWN' })
    await expect(secrets.update('db', 'x', { keep: 31 })).rejects.toMatchObject({ code: 'USAGE' })
    await expect(secrets.update('db', undefined as never)).rejects.toThrow(
      'secrets.update: value must be a string or bytes, but is undefined',
    )
    await expect(secrets.update('db', 'x', { kept: 1 } as never)).rejects.toThrow('no option "kept"')
    await expect(secrets.update('heron', 'x')).rejects.toMatchObject({ code: 'NOT_FOUND' })
    await manager.close()
  })

  it('a task gets the secret version that the task requested, even after the secret is updated', async () => {
    const { manager, openNode: join_ } = await cluster()
    const { token } = await manager.tokens.create({ role: 'worker' })
    const node = await join_({ directory: 'a', managers: [manager.address], token })
    const seen: string[] = []
    node.run(async (task) => {
      await Promise.resolve()
      seen.push(task.secret('db').toString())
    })
    await manager.secrets.create({ name: 'db', value: 'heron' })
    await manager.secrets.update('db', 'egret')
    const create = async (db: unknown) =>
      await manager.tasks.create({ spec: 1, secrets: { db } as never }, { readyWithinMs: 20_000 })
    await manager.tasks.ended((await create({ name: 'db', version: 1 })).id)
    await manager.tasks.ended((await create('db')).id)
    expect(seen).toEqual(['heron', 'egret'])
    await expect(create({ name: 'db', version: 3 })).rejects.toMatchObject({ code: 'SECRET_VERSION_UNKNOWN' })
    for (const odd of [
      { name: 'db', version: undefined },
      { name: 'db', version: '1' },
      { name: 'db', version: 1, owner: 0 },
      null,
    ])
      await expect(create(odd)).rejects.toThrow('tasks.create: secrets must be names by files')
    await node.close()
    await manager.close()
  })

  it("tasks.ended rejects with NODE_LOST when the task's node is disconnected for lostAfterMs", async () => {
    const directory = mkdtempSync(join(tmpdir(), 'lw-'))
    const heard: string[] = []
    const manager = await openManager({
      directory: join(directory, 'm'),
      listen: '127.0.0.1:0',
      onEvent: ({ event }) => heard.push(event),
    })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const node = await openNode({ directory: join(directory, 'n'), managers: [manager.address], token })
    await node.close()
    const { id } = await manager.tasks.create({ nodeId: node.id, spec: 'waits for its node' })
    await expect(manager.tasks.ended(id, { lostAfterMs: 100 })).rejects.toMatchObject({ code: 'NODE_LOST' })
    expect(heard).toEqual(expect.arrayContaining(['node-connected', 'node-disconnected']))
    const waiting = manager.tasks.ended(id)
    await manager.tasks.remove(id)
    await expect(waiting).rejects.toThrow(/removed before it ended/)
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  })

  it('a node reconnects and runs tasks after its manager has moved to another address', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'lw-'))
    const open = async () => await openManager({ directory: join(directory, 'm'), listen: '127.0.0.1:0' })
    const first = await open()
    let addresses: readonly string[] = [first.address]
    const { token } = await first.tokens.create({ role: 'worker' })
    const node = await openNode({ directory: join(directory, 'n'), managers: () => addresses, token })
    node.run(async () => await Promise.resolve({ message: 'done' }))
    await first.close()
    const second = await open()
    addresses = [second.address]
    const { id } = await second.tasks.create({ nodeId: node.id, spec: 1 })
    expect((await second.tasks.ended(id)).message).toBe('done')
    await node.close()
    await second.close()
    const options = { directory: join(directory, 'o'), managers: second.address as never }
    await expect(openNode(options)).rejects.toThrow(/managers has to be an array/)
    rmSync(directory, { recursive: true, force: true })
  })
})

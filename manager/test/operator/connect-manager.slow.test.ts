import { once } from 'node:events'
import { appendFileSync, existsSync, mkdirSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { promisify } from 'node:util'
import { describe, expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import {
  createUnlockKey,
  type ManagerEvent,
  openManager,
  openNode,
  restoreManager,
  verifyReceipts,
} from '../../packages/cluster/src/index.ts'
import { callManager, connectManager, createIdentityFile } from '../../packages/cluster/src/operator/index.ts'
import { VERSION } from '../../packages/contract/src/system/version.ts'
import { resolveManagerOptions } from '../../packages/manager/src/settings/manager-settings.ts'
import { startManager } from '../../packages/manager/src/startup/start-manager.ts'

const listen = '127.0.0.1:0'

async function openCluster() {
  const root = tempDir()
  const directory = join(root, 'manager')
  let address = ''
  const onEvent = (event: ManagerEvent): void => {
    if (event.event === 'ready') address = event.operatorAddress ?? ''
  }
  const manager = await openManager({ directory, listen, operatorListen: listen, onEvent })
  onTestFinished(manager.close)
  const identity = join(root, 'alice.identity')
  const connect = async (way: 'directory' | 'identity' = 'directory') => {
    if (way === 'identity')
      appendFileSync(
        identity,
        (await manager.operators.issue({ name: 'alice', csr: await createIdentityFile(identity) })).pem,
      )
    const client = await connectManager(way === 'directory' ? { directory } : { address, identity })
    onTestFinished(client.close)
    return client
  }
  const joinWorker = async () => {
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'api' })
    const node = await openNode({ directory: join(root, 'worker'), managers: [manager.address], token })
    onTestFinished(node.close)
    return node
  }
  return { root, directory, address, identity, manager, connect, joinWorker }
}

describe.each(['directory', 'identity'] as const)('a client that connects by %s', (way) => {
  it("the client manages secrets and tasks, and gets the same results as the manager's own API", async () => {
    const { manager, connect, joinWorker } = await openCluster()
    const [client, node] = [await connect(way), await joinWorker()]
    const value = Buffer.from('one')
    const secret = await client.secrets.create({ name: 'db', value, zone: ['api', 'web'], labels: { team: 'a&b' } })
    expect(value.toString()).toBe('one')
    expect(await client.secrets.create({ name: 'db', value, zone: ['web', 'api'], labels: { team: 'a&b' } })).toEqual(
      secret,
    )
    await expect(client.secrets.create({ name: 'db', value: 'two' })).rejects.toMatchObject({ code: 'SECRET_EXISTS' })
    expect((await client.secrets.rotate('db', { value: 'heron', change: async () => undefined })).rotation?.value).toBe(
      'new',
    )

    node.run((task) => ({ message: `${task.secret('password').length} bytes` }))
    const task = await client.tasks.create({ spec: null, secrets: { password: 'db' } }, { readyWithinMs: 20_000 })
    expect(await client.tasks.ended(task.id)).toMatchObject({ state: 'complete', message: '5 bytes', spec: null })
    expect(await client.tasks.inspect(task.id.slice(0, 8))).toEqual(manager.tasks.inspect(task.id))
    expect((await client.tasks.list({ state: ['complete', 'failed'], secret: 'db' })).map(({ id }) => id)).toEqual([
      task.id,
    ])
    expect(await client.tasks.list({ state: 'running' })).toEqual([])
    expect(await client.nodes.list({ zone: 'api' })).toMatchObject([{ id: node.id }])
    expect(await client.secrets.list({ label: 'team=a&b' })).toMatchObject([{ id: secret.id }])
    expect((await client.secrets.receipts())[0]).toEqual(manager.secrets.receipts()[0])
    expect(await client.metrics()).toContain('leastwise_')

    const receipts = await client.secrets.signedReceipts()
    const { trustBundle } = manager
    expect(await verifyReceipts(receipts, { trustBundle })).toMatchObject({ managerId: manager.id, first: 1 })
    await expect(verifyReceipts(receipts.replace('granted', 'refused'), { trustBundle })).rejects.toThrowCode(
      'RECEIPTS_ALTERED',
    )
  })

  it('a waiting request ends when its abort signal fires or the client is closed', async () => {
    const { connect, joinWorker } = await openCluster()
    const [client] = [await connect(way), await joinWorker()]
    const { id } = await client.tasks.create({ spec: 1 }, { readyWithinMs: 20_000 })
    await expect(client.tasks.ended(id, { signal: AbortSignal.timeout(50) })).rejects.toMatchObject({
      name: 'TimeoutError',
    })
    const events = client.events()
    expect((await events.next()).value).toMatchObject({ event: 'ready' })
    const waiting = expect(client.tasks.ended(id)).rejects.toThrowCode('MANAGER_NOT_RUNNING')
    await client.close()
    await waiting
    await expect(client.nodes.list()).rejects.toThrow('the client was closed')
  })
})

it('a remote operator cannot write a backup, and a removed operator is refused', async () => {
  const { root, manager, connect } = await openCluster()
  const client = await connect('identity')
  await client.autolock.on({ unlockKey: createUnlockKey() })
  await expect(client.backup(join(root, 'backup'))).rejects.toMatchObject({ code: 'OPERATOR_REFUSED' })
  expect(existsSync(join(root, 'backup'))).toBe(false)
  expect(await client.operators.list()).toMatchObject([{ name: 'alice', state: 'active' }])
  await manager.operators.remove('alice')
  await expect(client.secrets.list()).rejects.toThrowCode('PEER_EVICTED')
})

it('connectManager rejects if no manager runs, if options conflict, or if required trust options are missing', async () => {
  const { root, directory, address, identity, connect } = await openCluster()
  await expect(connectManager({ directory: join(root, 'none') })).rejects.toThrowCode('MANAGER_NOT_RUNNING')
  for (const options of [{}, { address }, { directory, address, identity }])
    await expect(connectManager(options)).rejects.toThrow('give directory alone, or address and identity')
  await connect('identity')
  mkdirSync(`${identity}.trust`)
  appendFileSync(`${identity}.trust/trust-begun`, '')
  await expect(connectManager({ address, identity })).rejects.toThrow('give their root and source again')
})

it('a list method throws for an undefined or empty filter value, instead of returning all items', async () => {
  const { manager } = await openCluster()
  for (const filter of [{ id: undefined }, { id: '' }, { zone: [] }, { state: 'asleep' }])
    expect(() => manager.nodes.list(filter as never)).toThrow(/^nodes.list: |the filter state takes/)
})

it('an application can back up and restore a manager, and can unlock the restored manager through a client', async () => {
  const { root, manager } = await openCluster()
  const [unlockKey, file, directory] = [createUnlockKey(), join(root, 'backup'), join(root, 'restored')]
  await expect(manager.backup(file)).rejects.toThrowCode('NOT_LOCKED')
  await manager.autolock.on({ unlockKey })
  await manager.secrets.create({ name: 'db', value: 'one' })
  const { digest } = await manager.backup(file)
  await manager.close()
  await manager.closed

  await expect(restoreManager({ file, directory, unlockKey, digest: '0'.repeat(64) })).rejects.toThrowCode(
    'BACKUP_NOT_AUTHENTIC',
  )
  await expect(restoreManager({ file, directory, unlockKey, digest: undefined as never })).rejects.toThrow(
    'digest is undefined',
  )
  const twice = await Promise.allSettled(
    [1, 2].map(async () => await restoreManager({ file, directory, unlockKey, digest })),
  )
  expect(twice.toSorted((a, b) => a.status.localeCompare(b.status))).toMatchObject([
    { value: { nodeId: manager.id } },
    { reason: { code: 'ALREADY_FOUNDED' } },
  ])
  await expect(restoreManager({ file, directory, unlockKey })).rejects.toThrowCode('ALREADY_FOUNDED')

  const locked = await startManager({ ...resolveManagerOptions({ directory, listen }), unlockKey: () => 'wait' })
  onTestFinished(locked.close)
  await using client = await connectManager({ directory })
  expect(await client.status()).toMatchObject({ state: 'locked', version: VERSION })
  await expect(client.secrets.list()).rejects.toMatchObject({ code: 'LOCKED' })
  expect(await client.unlock({ unlockKey })).toMatchObject({ state: 'ready', clusterId: manager.clusterId })
  expect(await client.secrets.list()).toMatchObject([{ name: 'db' }])
})

it('root.rotated resolves after every node has moved to the new root, and rejects if the rotation is aborted', async () => {
  const { manager, connect, joinWorker } = await openCluster()
  const [client, node] = [await connect(), await joinWorker()]
  expect((await client.root.rotated()).phase).toBe('idle')
  await node.close()
  const { fingerprint } = manager.ca.info()
  await client.root.rotate()
  await expect(client.root.rotated({ signal: AbortSignal.timeout(200) })).rejects.toMatchObject({
    name: 'TimeoutError',
  })

  const aborted = expect(manager.root.rotated()).rejects.toThrowCode('ROTATION_STOPPED')
  await client.root.abort()
  await aborted
  await manager.nodes.evict(node.id)
  expect(manager.ca.info().fingerprint).toBe(fingerprint)

  await expect.poll(() => manager.root.status().phase, { timeout: 30_000 }).toMatch(/idle|finishing/)
  await manager.root.rotate()
  expect((await client.root.rotated()).phase).toBe('finishing')
  expect(manager.ca.info().fingerprint).not.toBe(fingerprint)
})

it('the API can change node roles, rotate tokens, and set the owner and mode of a secret file', async () => {
  const { manager, joinWorker } = await openCluster()
  const node = await joinWorker()
  await manager.secrets.create({ name: 'db', value: 'one' })
  const create = async (db: object) =>
    await manager.tasks.create({ nodeId: node.id, spec: 1, secrets: { db: { name: 'db', ...db } } })
  await expect(create({ uid: 1234, gid: 1234, mode: 0o440 })).resolves.toMatchObject({ secrets: [{ target: 'db' }] })
  await expect(create({ mode: 0o4755 })).rejects.toThrow('the mode')

  expect(await manager.nodes.promote(node.id)).toMatchObject({ role: 'manager' })
  expect(manager.nodes.list({ role: 'manager' })).toHaveLength(2)
  expect(await manager.nodes.demote(node.id)).toMatchObject({ role: 'worker' })
  const old = await manager.tokens.create({ role: 'worker' })
  const next = await manager.tokens.rotate({ role: 'worker', uses: 3 })
  const usable = manager.tokens.list().filter(({ state }) => state === 'live')
  expect([usable.map(({ id }) => id), next.maxUses, old.maxUses]).toEqual([[next.id], 3, 1])
})

it("root.rotated resolves for a remote operator, although the rotation invalidates the operator's certificate", async () => {
  const { manager, connect, joinWorker } = await openCluster()
  const [client, node] = [await connect('identity'), await joinWorker()]
  await node.close()
  await client.root.rotate()
  const rotated = client.root.rotated()
  for await (const event of manager.events()) if (event.event === 'operator-call' && event.path === 'root/wait') break
  await manager.nodes.evict(node.id)
  expect((await rotated).phase).toBe('finishing')
  await expect(client.secrets.list()).rejects.toThrow()
})

it('a remote client can have at most 48 pending waits, such as tasks.ended, and those waits fail when the operator is removed', async () => {
  const { manager, connect, joinWorker } = await openCluster()
  const [client] = [await connect('identity'), await joinWorker()]
  const { id } = await client.tasks.create({ spec: 1, service: 'shop' }, { readyWithinMs: 20_000 })
  const waits = Array.from({ length: 48 }, async () => await client.tasks.ended(id).catch((error: unknown) => error))
  await expect(client.tasks.ended(id)).rejects.toThrowCode('TOO_MANY_WAITS')
  const lists = await Promise.all(Array.from({ length: 30 }, async () => await client.tasks.list({ service: 'shop' })))
  expect(lists.flat()).toHaveLength(30)
  await manager.operators.remove('alice')
  for (const error of await Promise.all(waits)) expect(error).toMatchObject({ code: 'PEER_EVICTED' })
})

it('a manager answers 600 concurrent requests, and a client rejects an oversized request before sending it', async () => {
  const { directory, manager, connect } = await openCluster()
  const answers = await Promise.all(
    Array.from({ length: 600 }, async () => await callManager(directory, { path: 'status' })),
  )
  expect(answers).toHaveLength(600)
  const client = await connect()
  await expect(client.secrets.create({ name: 'big', value: Buffer.alloc(2e6) })).rejects.toThrowCode('INPUT_TOO_LARGE')
  await manager.close()
})

it('a request to a manager that does not answer fails after timeoutMs', async () => {
  const directory = tempDir()
  const silent = createServer().listen(join(directory, 'operator.sock'))
  onTestFinished(() => void silent.close())
  await once(silent, 'listening')
  await expect(connectManager({ directory, timeoutMs: 50 })).rejects.toThrowCode('ANSWER_LOST')
})

it('a local call succeeds although the manager has just closed all its connections, and leaves none open', async () => {
  const directory = tempDir()
  // The answer says whether the server leaves it to the client to close the connection.
  const server = createServer((_, response) => response.end(`{"answer":${response.shouldKeepAlive}}`))
  server.listen(join(directory, 'operator.sock'))
  onTestFinished(() => void server.close())
  server.keepAliveTimeout = 0
  await once(server, 'listening')
  for (let call = 0; call < 3; call += 1) {
    server.closeAllConnections()
    expect(await callManager(directory, { path: 'status' })).toBe(true)
    await setImmediate()
  }
  await expect.poll(async () => await promisify(server.getConnections.bind(server))()).toBe(0)
})

it('a list method that supports no filters throws if it is given a filter', async () => {
  const { manager } = await openCluster()
  for (const list of [manager.tokens.list, manager.operators.list, manager.secrets.receipts, manager.nodes.waiting])
    expect(() => (list as (filter: object) => unknown)({ role: 'manager' })).toThrow(
      'has no option "role"; it has none',
    )
})

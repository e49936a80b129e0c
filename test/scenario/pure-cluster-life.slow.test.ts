// What `main.ts` of `examples/pure-cluster` does not show: a leak, a restore, an older row, and refused services.
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { issueCertificate, openAuthority, selfSignedRoot } from 'leastwise/identity'
import { createNodeKey, exportPrivateKey, openSigner, systemPorts as ports } from 'leastwise/identity/node'
import { createId } from 'leastwise/tokens'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { requires } from '../support/probes.ts'
import {
  buildPureExample,
  createMachine,
  type ExampleServer,
  type ExampleWorker,
  type JoinedNode,
  memoryRowStore,
  type PureExample,
  type RowStore,
} from '../support/pure-example.ts'
import { tempDir } from '../support/temp-dir.ts'

const KEY = generateUnlockKey()
const PATIENCE = { timeout: 60_000, interval: 200 }

let example: PureExample
beforeAll(async () => {
  example = await buildPureExample()
})
afterAll(() => example.remove())

async function startServer(store: RowStore): Promise<ExampleServer> {
  const server = await example.startServer({ store, unlockKey: KEY, host: '127.0.0.1', port: 0 })
  onTestFinished(server.close)
  return server
}

async function startWorker(server: ExampleServer, file = join(tempDir(), 'worker.json')): Promise<ExampleWorker> {
  const url = `https://127.0.0.1:${server.port}`
  const worker = await example.startWorker({ url, file, token: await server.createToken() })
  onTestFinished(worker.close)
  await worker.poll()
  return worker
}

const readState = async (store: RowStore) => await (await example.openState(store, KEY, vi.fn())).read()

interface Ca {
  readonly clusterId: string
  readonly root: string
  readonly rootKey: string
}

/** Signs a worker's certificate that no registry records. */
async function signDirectly({ clusterId, root, rootKey }: Ca, nodeId: string): Promise<JoinedNode> {
  const ca = await openAuthority({ certificate: root, signer: openSigner(rootKey) }, ports)
  const machine = await createMachine()
  const grant = { clusterId, nodeId, role: 'worker', lifetimeMs: 3_600_000 } as const
  const { pem } = await issueCertificate(ca, machine.csr, grant, ports)
  return { ...machine, nodeId, token: '', certificateChain: pem, trustBundle: root }
}

const serverIdsOf = async (server: ExampleServer): Promise<readonly string[]> =>
  (await server.nodes()).filter(({ role }) => role === 'manager').map(({ nodeId }) => nodeId)

describe('examples/pure-cluster', requires('tmpfs'), () => {
  it('stores the use of a token and the certificate in one write', async () => {
    const store = memoryRowStore()
    const replace = vi.fn(store.replace)
    const server = await startServer({ ...store, replace })
    const token = await server.createToken()
    replace.mockClear()
    const { nodeId } = await example.joinAt(server.port, token)
    expect(replace).toHaveBeenCalledOnce()
    expect(await (await startServer(store)).nodes()).toContainEqual(expect.objectContaining({ nodeId }))
  })

  it('refuses an unrecorded certificate after a leak, and gives its servers new ids', async () => {
    const store = memoryRowStore()
    const [a, b] = await Promise.all([startServer(store), startServer(store)])
    const worker = await startWorker(a)
    const oldServerIds = await serverIdsOf(a)
    const { cluster, rootKey } = await readState(store)
    const { clusterId, roots } = (cluster as { trust: { clusterId: string; roots: string } }).trust
    const unrecorded = await signDirectly({ clusterId, root: roots, rootKey: rootKey as string }, worker.nodeId)

    await b.rotateRoot({ exposed: true })
    for (const path of ['/poll', '/secrets', '/service'])
      await expect(example.ask(a.port, unrecorded, path)).rejects.toThrow('PEER_UNKNOWN')
    await expect(example.ask(a.port, unrecorded, '/renew')).rejects.toThrow('NODE_UNKNOWN')

    await vi.waitFor(async () => {
      await worker.poll()
      expect(await a.isRotating()).toBe(false)
    }, PATIENCE)
    await worker.poll()
    expect(new Set([...oldServerIds, ...(await serverIdsOf(a))]).size).toBe(4)
    expect(await readState(store)).not.toHaveProperty('formerRootKey')
  })

  it('waits for a silent worker until the old root is dropped', async () => {
    const server = await startServer(memoryRowStore())
    const silent = await startWorker(server)
    await server.rotateRoot()
    await expect(server.rotateRoot()).rejects.toMatchObject({ code: 'ROTATION_PHASE' })
    const lateNodes = async () => (await server.nodes()).filter((node) => node.delaysRotation)
    await expect.poll(lateNodes, PATIENCE).toMatchObject([{ nodeId: silent.nodeId }])
    expect(await server.isRotating()).toBe(true)

    await server.dropOldRoot()
    await expect(silent.poll()).rejects.toThrow(/PEER_UNTRUSTED|certificate/)
    await vi.waitFor(() => startWorker(server), PATIENCE)
  })

  it('gives a service only to the node with its task, and only until the release', async () => {
    using _quiet = vi.spyOn(console, 'error').mockReturnValue()
    const server = await startServer(memoryRowStore())
    const worker = await startWorker(server)
    const other = await example.joinAt(server.port, await server.createToken())
    await server.run({ type: 'grant', taskId: 'task', nodeId: worker.nodeId, service: 'billing', references: [] })
    await worker.poll()
    expect(readdirSync(join(worker.servicesDirectory, 'task'))).toContain('service.pem')
    await expect(example.ask(server.port, other, '/service', { taskId: 'task' })).rejects.toThrow('REFUSED')

    await server.run({ type: 'release', taskId: 'task' })
    await server.run({ type: 'grant', taskId: 'task', nodeId: other.nodeId, references: [] })
    await worker.poll()
    expect(readdirSync(worker.servicesDirectory)).not.toContain('task')
    await expect(example.ask(server.port, other, '/service', { taskId: 'task' })).rejects.toThrow('REFUSED')
  })

  it('records a worker again that a restore has lost, and evicts a lost one', async () => {
    const store = memoryRowStore()
    const server = await startServer(store)
    const backup = await store.load()
    const evicted = await startWorker(server)
    await server.evict(evicted.nodeId)
    const worker = await startWorker(server)

    await store.replace(await store.version(), backup)
    await expect(worker.poll()).rejects.toMatchObject({ code: 'EVICTION_LIST_ROLLED_BACK' })
    const restarted = await startServer(store)
    await worker.poll()
    await restarted.evict(evicted.nodeId, { mayBeUnknown: true })
    await expect(evicted.poll()).rejects.toThrow('evicted')
  })

  it('opens the row and the worker file of 0.18, and keeps the evictions', async () => {
    const key = createNodeKey()
    const root = (await selfSignedRoot(key, ports)).pem
    const ca = { clusterId: createId(ports.random), root, rootKey: exportPrivateKey(key, 'pem') }
    const member = await signDirectly(ca, createId(ports.random))
    const evicted = await signDirectly(ca, createId(ports.random))
    const members = { [member.nodeId]: { nodeId: member.nodeId, role: 'worker' }, [evicted.nodeId]: 'evicted' }
    const store = memoryRowStore()
    await example.openState(store, KEY, async () => ({ ...ca, members }))
    const file = join(tempDir(), 'worker.json')
    const { nodeId, privateKey, certificateChain, trustBundle } = member
    writeFileSync(file, JSON.stringify({ nodeId, privateKey, certificateChain, trustBundle }))

    const [a, b] = await Promise.all([startServer(store), startServer(store)])
    expect(await example.rootAt(b.port)).toBe(root)
    await startWorker(a, file)
    expect(await b.nodes()).toContainEqual(expect.objectContaining({ nodeId }))
    await expect(example.ask(b.port, evicted, '/renew')).rejects.toThrow('evicted')
  })
})

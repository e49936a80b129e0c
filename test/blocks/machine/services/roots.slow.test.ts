// The service root: it is no root of nodes, it is stored once, and a rotation replaces it without a failed call.
import { X509Certificate } from 'node:crypto'
import { createServer } from 'node:https'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseCertificate, parseCertificateChain, selfSignedRoot } from 'leastwise/identity'
import { createNodeKey, generateUnlockKey, openCa, systemPorts } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { manualClock } from '../../../support/manual-clock.ts'
import { requires } from '../../../support/probes.ts'
import { until } from '../../../support/until.ts'
import { signPair } from '../hosts/support.ts'
import { closedAtEnd, listen, newCsr } from '../support.ts'
import {
  call,
  countCertificates,
  filesOf,
  grantId,
  joinNode,
  keyService,
  leafOf,
  newStorage,
  openReplica,
  openStream,
  openWorker,
  type Replica,
  requestService,
  serveAs,
  serviceOf,
} from './support.ts'

const FAILED = /^failed /
const endOfRotation = async ({ ca }: Replica) => await until('the end of the rotation', () => ca.nextRoot === null)

/** Starts a server of other software, which admits each client that leads to these roots. */
const serveTrusting = async (pair: { cert: string; key: string }, ca: string): Promise<string> =>
  await listen(createServer({ ...pair, ca, requestCert: true }, (_request, response) => response.end('admitted')))

describe('a service and a node', requires('tmpfs'), () => {
  it('a service passes no check of a node, as a client or as a server', async () => {
    const replica = await openReplica()
    const worker = await openWorker(replica)
    const files = filesOf(await worker.start('billing'))
    const shown = { key: files.key, cert: files.cert + files.ca }
    const asService = { ...shown, ca: replica.ca.trustBundle, servername: 'swarm-manager' }
    const grant = await grantId(replica, worker.nodeId, 'billing', { service: 'billing' })
    const message = JSON.stringify({ grant, csr: await newCsr() })
    expect(await call(`${replica.url}/.leastwise/v1/health`, asService)).toBe('{}')
    for (const route of ['evictions', 'host', 'renew', 'secrets', 'service'])
      expect(await call(`${replica.url}/.leastwise/v1/${route}`, asService, message)).toMatch(/^\{"code":"PEER_/)

    const nodeUrl = await listen(
      createServer(worker.identity.serverOptions(), (_request, response) => response.end('node')),
    )
    expect(await call(nodeUrl, worker.identity.clientOptions({ role: 'worker' }))).toBe('node')
    expect(await call(nodeUrl, { ...asService, servername: 'swarm-worker' })).toMatch(FAILED)
    const posingUrl = await listen(createServer(shown, (_request, response) => response.end()))
    for (const wanted of [{ role: 'manager' }, { nodeId: worker.nodeId }, { zone: 'pay' }] as const)
      expect(await call(posingUrl, worker.identity.clientOptions(wanted))).toMatch(FAILED)

    const brokerUrl = await serveTrusting(await signPair(replica.ca), replica.ca.trustBundle)
    expect(await call(brokerUrl, worker.identity.tls({ rejectUnauthorized: false }))).toBe('admitted')
    expect(await call(brokerUrl, { ...shown, rejectUnauthorized: false })).toMatch(FAILED)
  })

  it('neither a node nor a host passes as a service, nor a service of another cluster', async () => {
    const replica = await openReplica()
    const worker = await openWorker(replica)
    const service = await serviceOf(await worker.start('billing'))
    const url = await serveAs(service)
    const { cert, key } = worker.identity.tls()
    const foreign = filesOf(await (await openWorker(await openReplica())).start('billing'))
    const { trustBundle } = replica.ca
    const host = await signPair(replica.ca, ['billing'])
    const pairs = [
      { cert: cert + trustBundle, key: key.toString() },
      { cert: host.cert + trustBundle, key: host.key },
      { cert: foreign.cert + foreign.ca, key: foreign.key },
    ]
    expect(await call(url, service.clientOptions({ service: 'billing' }))).toContain('"billing"')
    for (const pair of pairs) {
      expect(await call(url, { ...pair, rejectUnauthorized: false })).toMatch(FAILED)
      const posingUrl = await listen(createServer(pair, (_request, response) => response.end()))
      expect(await call(posingUrl, service.clientOptions({ service: 'billing' }))).toMatch(FAILED)
    }
  })
})

describe('ca.serviceBundle', () => {
  it("gives the same bytes at each replica and after a snapshot, with another key identifier than the cluster's root", async () => {
    const storage = newStorage()
    const cas = [closedAtEnd(await openCa(storage)), closedAtEnd(await openCa(storage))] as const
    const [bundle, otherBundle] = await Promise.all([cas[0].serviceBundle(), cas[1].serviceBundle()])
    expect(otherBundle).toBe(bundle)
    const unlockKey = generateUnlockKey()
    await cas[0].lock({ unlockKey })
    expect(await closedAtEnd(await openCa({ ...storage, unlockKey })).serviceBundle()).toBe(bundle)

    const [serviceRoot, root] = [parseCertificate(bundle), parseCertificate(cas[0].trustBundle)]
    expect(serviceRoot).toMatchObject({ publicKey: root.publicKey, notBefore: root.notBefore, notAfter: root.notAfter })
    expect(serviceRoot.subjectKeyId).not.toEqual(root.subjectKeyId)
    expect(serviceRoot.subject.der).not.toEqual(root.subject.der)
  })

  it('gets the next root in a rotation that ends at once, or that begins during the first use', async () => {
    const clock = manualClock(Date.now())
    const ca = closedAtEnd(await openCa({ ...newStorage(), clock }))
    const [firstBundle] = await Promise.all([ca.serviceBundle(), ca.rotateRoot()])
    await ca.rotateRoot()
    const bundle = await ca.serviceBundle()
    expect(bundle).not.toBe(firstBundle)
    expect(countCertificates(bundle)).toBe(1)
    expect(parseCertificate(bundle).publicKey).toEqual(parseCertificate(ca.trustBundle).publicKey)
  })
})

describe('ca.serviceBundle during a rotation', () => {
  it.each([false, true])('has the old root unless it has leaked, with exposed %s', async (exposed) => {
    const replica = await openReplica()
    const oldBundle = await replica.ca.serviceBundle()
    // This node never confirms, so the rotation goes on.
    await (await joinNode(replica)).close()
    await replica.ca.rotateRoot({ exposed })
    const roots = parseCertificateChain(await replica.ca.serviceBundle())
    const expectedRoots = [...(exposed ? [] : [oldBundle]), replica.ca.nextRoot!].map((pem) => parseCertificate(pem))
    expect(roots.map(({ publicKey }) => publicKey)).toEqual(expectedRoots.map(({ publicKey }) => publicKey))
  })
})

describe('a service that cannot renew after the rotation of a leaked root', requires('tmpfs'), () => {
  it.each([
    ['fails', async () => await Promise.reject(new Error('the key service is down'))],
    ['hangs', async () => await Promise.withResolvers().promise],
  ])('drops that root with its worker, if the signer %s', async (_fault, before) => {
    const key = createNodeKey()
    const replica = await openReplica(newStorage(), { key, root: (await selfSignedRoot(key, systemPorts)).pem })
    const worker = await openWorker(replica)
    const task = await worker.start('billing')
    const url = await serveAs(await serviceOf(task))
    const oldFiles = { ...filesOf(await worker.start('web')), servername: 'billing', rejectUnauthorized: false }
    const isCut = await openStream(url, oldFiles)
    const changedNames: string[] = []
    task.onChange((names) => changedNames.push(...names))
    const next = keyService()
    next.hooks.before = before

    await replica.ca.rotateRoot({ key: next.key, exposed: true })
    await until('the end of the rotation', async () => {
      await replica.ca.finishRotation().catch(() => undefined)
      return replica.ca.nextRoot === null
    })
    // Neither the timeout of the request nor a grace for open requests may pass first.
    await expect.poll(isCut, { timeout: 25_000 }).toBe(true)
    expect(await call(url, oldFiles)).toMatch(FAILED)
    // nginx loads no file without a certificate.
    expect(new X509Certificate(filesOf(task).ca).raw).toEqual(leafOf(task).raw)
    await expect.poll(() => changedNames).toEqual(['service-ca.pem'])
  })
})

describe('a root rotation', requires('tmpfs'), () => {
  it.each([false, true])(
    'changes each key, ends the old service root, and fails no call, with exposed %s',
    { timeout: 120_000 },
    async (exposed) => {
      const replica = await openReplica()
      const billing = await (await openWorker(replica)).start('billing')
      const webTask = await (await openWorker(replica)).start('web')
      const [url, web] = [await serveAs(await serviceOf(billing)), await serviceOf(webTask)]
      const [oldFiles, oldLeaf] = [
        { ...filesOf(webTask), servername: 'billing', rejectUnauthorized: false },
        leafOf(webTask),
      ]
      const isCut = await openStream(url, oldFiles)

      const began = performance.now()
      await replica.ca.rotateRoot({ exposed })
      await until('the cut of the stream under the old root', async () => {
        expect(await call(url, web.clientOptions({ service: 'billing' }))).toContain('"web"')
        await sleep(50)
        return isCut()
      })
      // Only the requests under a leaked root get no time to finish.
      expect(performance.now() - began < 30_000).toBe(exposed)
      expect(replica.ca.nextRoot).toBeNull()
      expect(leafOf(webTask).publicKey.equals(oldLeaf.publicKey)).toBe(false)
      expect(filesOf(billing).ca).toBe(await replica.ca.serviceBundle())
      expect(await call(url, oldFiles)).toMatch(FAILED)
    },
  )

  it.each([
    [false, 'admitted'],
    [true, expect.stringMatching(FAILED)],
  ])('with exposed %s, leaves software with the old bundle at %s', async (exposed, result) => {
    const replica = await openReplica()
    const task = await (await openWorker(replica)).start('web')
    const url = await serveTrusting(filesOf(task), await replica.ca.serviceBundle())
    await replica.ca.rotateRoot({ exposed })
    await endOfRotation(replica)
    const bundle = await replica.ca.serviceBundle()
    await until('files with only the new root', () => filesOf(task).ca === bundle)
    expect(await call(url, { ...filesOf(task), rejectUnauthorized: false })).toEqual(result)
  })

  it('keeps the bridge to the old root in a snapshot', async () => {
    const replica = await openReplica()
    const node = await joinNode(replica)
    const grant = await grantId(replica, node.nodeId, 'api', { service: 'web' })
    const oldRoot = new X509Certificate(await replica.ca.serviceBundle())
    await replica.ca.rotateRoot()
    await until('the end of the rotation', async () => {
      await node.updateEvictions(await replica.ca.evictions())
      return replica.ca.nextRoot === null
    })
    await replica.ca.lock({ unlockKey: replica.storage.unlockKey })
    const { certificate = '' } = await requestService(await openReplica(replica.storage), node, grant)
    expect(countCertificates(certificate)).toBe(2)
    const bridge = new X509Certificate(certificate.slice(certificate.lastIndexOf('-----BEGIN')))
    expect(bridge.verify(oldRoot.publicKey)).toBe(true)
  })

  it('waits for a service whose signer fails for 15 seconds', { timeout: 120_000 }, async () => {
    const key = createNodeKey()
    const replica = await openReplica(newStorage(), { key, root: (await selfSignedRoot(key, systemPorts)).pem })
    const worker = await openWorker(replica)
    const task = await worker.start('web')
    const { serialNumber } = leafOf(task)
    const next = keyService()
    next.hooks.before = async () => await Promise.reject(new Error('the key service is down'))

    await replica.ca.rotateRoot({ key: next.key })
    await sleep(15_000)
    expect(worker.errors).not.toEqual([])
    expect(replica.ca.nextRoot).not.toBeNull()
    next.hooks.before = () => undefined
    await endOfRotation(replica)
    expect(leafOf(task).serialNumber).not.toBe(serialNumber)
  })
})

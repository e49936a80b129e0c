// Who gets the certificate of a service, and what it says.
import { X509Certificate } from 'node:crypto'
import { createCsr, parseCertificate, selfSignedRoot } from 'leastwise/identity'
import { createNodeKey, systemPorts } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { describe, expect, it } from 'vitest'
import { closedAtEnd, wrong } from '../support.ts'
import { grantId, joinNode, keyService, newStorage, openReplica, type Replica, requestService } from './support.ts'

const NO_SERVICE = { code: 'NODE_HAS_NO_SERVICE' }

describe('secrets.grant with a service', () => {
  it('refuses the name of a role or a node, a lost name, and a wrong lifetime', async () => {
    const replica = await openReplica()
    const task = { taskId: 'api', nodeId: (await joinNode(replica)).nodeId, files: {} }
    const names = ['swarm-manager', 'swarm-worker', 'swarm-ca', 'swarm-node', 'a'.repeat(25), 'a'.repeat(41)]
    for (const service of [...names, 'api.internal', 'Web', 'web,OU=x', 'web\n', '', undefined])
      await expect(replica.secrets.grant({ ...task, service: wrong(service) })).rejects.toThrow(TypeError)
    for (const service of ['Billing', 'my_api', 'api-'])
      await expect(replica.secrets.grant({ ...task, service })).rejects.toThrow(/and not end with a hyphen$/)
    await expect(replica.secrets.grant({ ...task, service: 'swarm-ca' })).rejects.toThrow(/swarm-ca, .* are reserved$/)
    for (const serviceLifetimeMs of [9999, 86_400_001, 10_000.5, '60000', undefined])
      await expect(replica.secrets.grant(wrong({ ...task, service: 'web', serviceLifetimeMs }))).rejects.toThrow(
        TypeError,
      )
    await expect(replica.secrets.grant({ ...task, serviceLifetimeMs: 60_000 })).rejects.toThrow('needs service')
    expect(await replica.secrets.grants()).toEqual([])
  })

  it('keeps three files for the service', async () => {
    const replica = await openReplica()
    const task = { taskId: 'api', nodeId: (await joinNode(replica)).nodeId, service: 'web' }
    await replica.secrets.put('db', 'value')
    const tooMany = Object.fromEntries(Array.from({ length: 254 }, (_, index) => [`file-${index}`, 'db']))
    for (const files of [{ 'service.pem': 'db' }, { 'service-ca.pem': 'db' }, { 'service-evictions': 'db' }, tooMany])
      await expect(replica.secrets.grant({ ...task, files })).rejects.toThrowCode('REFERENCE_INVALID')
  })

  it('is repeated only with the same terms, which outlast a snapshot and end with the grant', async () => {
    const first = await openReplica()
    const task = { taskId: 'api', nodeId: (await joinNode(first)).nodeId, files: {} }
    await first.secrets.grant({ ...task, service: 'web' })
    await first.secrets.put('old', 'value')
    await first.secrets.remove('old')

    const { secrets } = await openReplica(first.storage)
    await secrets.grant({ ...task, service: 'web', serviceLifetimeMs: 3_600_000 })
    for (const terms of [{}, { service: 'billing' }, { service: 'web', serviceLifetimeMs: 60_000 }])
      await expect(secrets.grant({ ...task, ...terms })).rejects.toThrowCode('TASK_GRANTED')
    expect(await secrets.grants()).toEqual([{ ...task, service: 'web', serviceLifetimeMs: 3_600_000 }])

    await secrets.release('api')
    await secrets.grant(task)
    expect(await first.secrets.grants()).toStrictEqual([task])
  })

  it("needs a CA with the root's key", async () => {
    const { ca } = await openReplica()
    const mock = { clusterId: ca.clusterId, evictions: ca.evictions, node: async () => await Promise.resolve({}) }
    const secrets = closedAtEnd(await openSecrets({ ...newStorage(), ca: mock }))
    const granting = secrets.grant({ taskId: 'api', nodeId: 'node', files: {}, service: 'web' })
    await expect(granting).rejects.toThrow('needs a result of openCa')
  })
})

describe('the route for services', () => {
  it("names the grant's service and the node's zone, whatever the request asks for", async () => {
    const replica = await openReplica()
    const [node, zoneless] = [await joinNode(replica), await joinNode(replica, null)]
    const grant = await grantId(replica, node.nodeId, 'api', { service: 'blog', serviceLifetimeMs: 60_000 })
    const wishes = { service: 'billing', zone: 'ops', nodeId: zoneless.nodeId, serviceLifetimeMs: 86_400_000 }
    const { certificate, bundle } = await requestService(replica, node, grant, wishes)

    const leaf = new X509Certificate(certificate!)
    expect(leaf.subject).toBe(`L=pay\nOU=${node.nodeId}\nCN=blog`)
    expect(leaf.subjectAltName).toBe(`URI:spiffe://${replica.ca.clusterId}/service/blog, DNS:blog`)
    expect(leaf.validToDate.getTime()).toBeLessThanOrEqual(Date.now() + 60_000)
    expect(bundle).toBe(await replica.ca.serviceBundle())
    const { serial, notAfter } = parseCertificate(certificate!)
    expect(replica.events.filter(({ event }) => event === 'service-certificate-issued')).toMatchObject([
      { nodeId: node.nodeId, taskId: 'api', service: 'blog', serial, notAfter },
    ])

    const other = await requestService(
      replica,
      zoneless,
      await grantId(replica, zoneless.nodeId, 'b', { service: 'web' }),
    )
    expect(new X509Certificate(other.certificate!).subject).toBe(`OU=${zoneless.nodeId}\nCN=web`)
  })

  it("gives no certificate that outlasts the node's", async () => {
    const replica = await openReplica(newStorage(), { lifetimeMs: 600_000 })
    const node = await joinNode(replica)
    const { certificate } = await requestService(
      replica,
      node,
      await grantId(replica, node.nodeId, 'a', { service: 'web' }),
    )
    expect(parseCertificate(certificate!).notAfter).toBe(node.expiresAt)
  })

  it('serves only the present holder of a grant, also after a release at another replica', async () => {
    const first = await openReplica()
    const second = await openReplica(first.storage)
    const [holder, thief] = [await joinNode(first), await joinNode(first)]
    const grant = await grantId(first, holder.nodeId, 'billing', { service: 'billing' })
    const plainGrant = await grantId(first, thief.nodeId, 'plain', {})
    for (const id of [grant, plainGrant, 'billing', ''])
      expect(await requestService(first, thief, id)).toMatchObject(NO_SERVICE)

    expect(await requestService(second, holder, grant)).toHaveProperty('certificate')
    await second.secrets.release('billing')
    expect(await requestService(first, holder, grant)).toMatchObject(NO_SERVICE)
    await second.secrets.grant({ taskId: 'billing', nodeId: holder.nodeId, files: {}, service: 'billing' })
    expect(await requestService(first, holder, grant)).toMatchObject(NO_SERVICE)
  })

  it('gives 30 certificates a minute for a grant, and a stranger cannot use them up', async () => {
    const replica = await openReplica()
    const [node, stranger] = [await joinNode(replica), await joinNode(replica)]
    const grant = await grantId(replica, node.nodeId, 'a', { service: 'web' })
    await requestService(replica, stranger, grant)
    const codes: (string | undefined)[] = []
    for (let round = 0; round < 31; round += 1) codes.push((await requestService(replica, node, grant)).code)
    expect(codes).toEqual([...Array.from({ length: 30 }), 'RENEWALS_TOO_MANY'])
    const otherGrant = await grantId(replica, node.nodeId, 'b', { service: 'web' })
    expect(await requestService(replica, node, otherGrant)).toHaveProperty('certificate')
  })

  /** Asks for a certificate, while `change` runs at another replica during the first signature. */
  async function requestDuring(change: (other: Replica, nodeId: string) => Promise<unknown>) {
    const { key, hooks } = keyService()
    const nextKey = createNodeKey()
    const options = { key, nextKey, root: (await selfSignedRoot(key, systemPorts)).pem }
    const replica = await openReplica(newStorage(), options)
    const other = await openReplica(replica.storage, options)
    const node = await joinNode(replica)
    const grant = await grantId(replica, node.nodeId, 'api', { service: 'web' })
    const rotate = async () => await other.ca.rotateRoot({ key: nextKey })
    hooks.before = async () => {
      hooks.before = () => undefined
      await change({ ...other, ca: { ...other.ca, rotateRoot: rotate } }, node.nodeId)
    }
    const answer = await requestService(replica, node, grant)
    const issued = replica.events.filter(({ event }) => event === 'service-certificate-issued')
    return { answer, issued, nextKey }
  }

  it('withholds the certificate after a release or an eviction during the signature', async () => {
    const released = await requestDuring(async ({ secrets }) => await secrets.release('api'))
    expect(released).toMatchObject({ answer: NO_SERVICE, issued: [] })
    const evicted = await requestDuring(async ({ ca }, nodeId) => await ca.evict(nodeId))
    expect(evicted.answer.code).toMatch(/NODE_EVICTED|NODE_HAS_NO_SERVICE|ECONNRESET/)
    expect(evicted.issued).toEqual([])
  })

  it('withholds the certificate after a change of role during the signature', async () => {
    const promoted = await requestDuring(async ({ ca }, nodeId) => await ca.setRole(nodeId, 'manager'))
    expect(promoted).toMatchObject({ answer: { code: 'PEER_WRONG_ROLE' }, issued: [] })
  })

  it('signs again under the new root after a rotation during the signature', async () => {
    const { answer, issued, nextKey } = await requestDuring(async ({ ca }) => await ca.rotateRoot())
    const newRoot = new X509Certificate(answer.bundle!.slice(answer.bundle!.lastIndexOf('-----BEGIN')))
    expect(newRoot.publicKey.export({ format: 'der', type: 'spki' })).toEqual(Buffer.from(nextKey.publicKey))
    expect(new X509Certificate(answer.certificate!).verify(newRoot.publicKey)).toBe(true)
    expect(issued).toHaveLength(1)
  })

  it('refuses a request whose signature is wrong', async () => {
    const replica = await openReplica()
    const node = await joinNode(replica)
    const der = Buffer.from((await createCsr(createNodeKey())).der)
    der[der.length - 1]! ^= 1
    const lines = der.toString('base64').replaceAll(/.{1,64}/g, '$&\n')
    const csr = `-----BEGIN CERTIFICATE REQUEST-----\n${lines}-----END CERTIFICATE REQUEST-----\n`
    const grant = await grantId(replica, node.nodeId, 'a', { service: 'web' })
    expect(await requestService(replica, node, grant, { csr })).toMatchObject({ code: 'CSR_SIGNATURE_INVALID' })
  })
})

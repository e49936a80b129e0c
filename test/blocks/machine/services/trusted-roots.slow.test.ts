// A worker takes only the service roots that belong to its own roots.
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { parseCertificate, selfSignedRoot } from 'leastwise/identity'
import {
  createNodeKey,
  generateUnlockKey,
  memoryStore,
  openCa,
  openIdentity,
  systemClock,
  systemPorts,
} from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { type AskService, createServiceRenewals } from '../../../../blocks/machine/src/services/service-renewals.ts'
import { trustedServiceRoots } from '../../../../blocks/machine/src/services/trusted-service-roots.ts'
import { emptyEvictionSet } from '../../../../blocks/membership/src/eviction/eviction-set.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { until } from '../../../support/until.ts'
import { closedAtEnd, wrong } from '../support.ts'
import {
  countCertificates,
  grantId,
  joinNode,
  newStorage,
  openReplica,
  type Replica,
  requestService,
} from './support.ts'

/** Keeps a service of this replica for a worker whose roots the test sets. `changes` replaces fields of each answer. */
async function keepService(replica: Replica, roots: string, changes: object = {}) {
  const node = await joinNode(replica)
  const grant = await grantId(replica, node.nodeId, 'web', { service: 'web' })
  const worker = { roots, bundles: [] as unknown[], errors: [] as unknown[] }
  const closing = new AbortController()
  onTestFinished(() => closing.abort())
  const ask: AskService = async (_grant, csr) =>
    wrong({ ...(await requestService(replica, node, grant, { csr })), ...changes })
  const held = { clusterId: node.clusterId, view: { set: emptyEvictionSet }, follow: () => undefined }
  const parts = { ask, evictions: { held }, clock: systemClock, closed: closing.signal }
  const renewals = createServiceRenewals(wrong({ ...parts, trustBundle: () => worker.roots }))
  renewals.keep(grant, {
    signal: closing.signal,
    released: closing.signal,
    onFiles: async (files) => await Promise.resolve(void worker.bundles.push(files['service-ca.pem'])),
    report: (error) => void worker.errors.push(error),
  })
  return { worker, renewals }
}

describe('the service roots of a worker', () => {
  it('do not return to a retired root after a restore', async () => {
    const [folder, unlockKey] = [tempDir(), generateUnlockKey()]
    const [live, backup] = [join(folder, 'live'), join(folder, 'backup')]
    await (await openCa({ directory: live, unlockKey })).close()
    cpSync(live, backup, { recursive: true })
    const ca = closedAtEnd(await openCa({ directory: live, unlockKey }))
    await ca.rotateRoot()
    await until('the end of the rotation', () => ca.nextRoot === null)

    const { worker } = await keepService(await openReplica(wrong({ directory: backup, unlockKey })), ca.trustBundle)
    await until('an answer', () => worker.errors.length + worker.bundles.length > 0)
    expect(worker.bundles).toEqual([])
    expect(worker.errors[0]).toMatchObject({ code: 'ISSUED_ISSUER_UNTRUSTED' })
  })

  it('must have signed the certificate that comes with them', async () => {
    const [replica, other] = [await openReplica(), await openReplica()]
    const { worker } = await keepService(replica, other.ca.trustBundle, { bundle: await other.ca.serviceBundle() })
    await until('an answer', () => worker.errors.length + worker.bundles.length > 0)
    expect(worker.bundles).toEqual([])
    expect(worker.errors[0]).toMatchObject({ code: 'PEER_UNTRUSTED' })
  })

  it.each([false, true])('get the next root only when the worker knows it, with exposed %s', async (exposed) => {
    const replica = await openReplica()
    const formerBundle = await replica.ca.serviceBundle()
    const { worker, renewals } = await keepService(replica, replica.ca.trustBundle)
    await until('the first files', () => worker.bundles.length === 1)
    // This node never confirms, so the rotation goes on.
    await (await joinNode(replica)).close()
    await replica.ca.rotateRoot({ exposed })
    renewals.renewSoon()
    await until('the files of the renewal', () => worker.bundles.length === 2)
    worker.roots += replica.ca.nextRoot!
    renewals.followList(0)
    await until('the files with the next root', () => worker.bundles.length === 3)
    // Services need both roots until their peers have renewed. Software outside a task never gets the leaked one.
    const outsideBundle = await replica.ca.serviceBundle()
    const bothRoots = exposed ? formerBundle + outsideBundle : outsideBundle
    expect(countCertificates(bothRoots)).toBe(2)
    expect(worker.bundles).toEqual([formerBundle, formerBundle, bothRoots])
  })

  it('arrive when a worker that has missed a rotation learns of it', async () => {
    const storage = newStorage()
    const ca = closedAtEnd(await openCa(storage))
    const formerRoots = ca.trustBundle
    await ca.rotateRoot()
    await until('the end of the rotation', () => ca.nextRoot === null)
    const { worker, renewals } = await keepService(await openReplica(storage), formerRoots)
    await until('the refusal', () => worker.errors.length > 0)
    worker.roots = ca.trustBundle
    renewals.followList(0)
    await until('the files', () => worker.bundles.length > 0)
    expect(worker.bundles[0]).toBe(await ca.serviceBundle())
  })

  it('are found among more roots than a chain may have', async () => {
    const replica = await openReplica()
    const others = await Promise.all([1, 2, 3].map(async () => await selfSignedRoot(createNodeKey(), systemPorts)))
    const trustBundle = replica.ca.trustBundle + others.map(({ pem }) => pem).join('')
    const token = async () => (await replica.tokens.create({ role: 'worker' })).token
    const node = closedAtEnd(await openIdentity({ store: memoryStore(), url: replica.url, token, trustBundle }))
    const { worker } = await keepService(replica, node.trustBundle)
    await until('an answer', () => worker.errors.length + worker.bundles.length > 0)
    expect(worker).toMatchObject({ errors: [], bundles: [await replica.ca.serviceBundle()] })
  })

  it("include no foreign root, no altered one, and not the cluster's root", async () => {
    const [ca, other] = [closedAtEnd(await openCa(newStorage())), closedAtEnd(await openCa(newStorage()))]
    const bundle = await ca.serviceBundle()
    const renamed = Buffer.from(parseCertificate(bundle).der).toString('latin1').replaceAll('Services', 'Servicez')
    const altered = parseCertificate(Buffer.from(renamed, 'latin1')).pem
    for (const falseRoot of [await other.serviceBundle(), altered, ca.trustBundle]) {
      expect(trustedServiceRoots(falseRoot + bundle, ca.trustBundle).map(({ pem }) => pem)).toEqual([bundle])
      expect(() => trustedServiceRoots(falseRoot, ca.trustBundle)).toThrowCode('ISSUED_ISSUER_UNTRUSTED')
    }
  })
})

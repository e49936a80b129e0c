import { createNodeKey, openSigner, systemDigest, systemRandom, systemVerifier } from 'leastwise/identity/node'
import {
  createCsr,
  openAuthority,
  parseCertificateChain,
  parseZone,
  type SigningAuthority,
} from 'leastwise/identity/parts'
import { memoryLog } from 'leastwise/raftlog'
import { describe, expect, it, vi } from 'vitest'
import { localAuthority } from '../../../../blocks/external/src/ca/signing-authority.ts'
import { nodeOf } from '../../../../blocks/membership/src/membership/membership-state.ts'
import { issuingPartsOf } from '../../../../blocks/membership/src/rotation/bundles.ts'
import { hashPublicKey } from '../../../../packages/tokens/src/token-hash.ts'
import { DAY, issuingManager } from '../../../../test/blocks/membership/support/intermediate-support.ts'
import { crossed, rootOfCluster, start, testRoot } from '../../../../test/blocks/membership/support/rotation-support.ts'
import { type TestCluster, type TestNode, testCluster, testNodeId } from '../../../../test/support/test-authority.ts'
import { createCertificateIssuing } from '../../../packages/manager/src/ca/issuing/issuing.ts'
import type { Admission } from '../../../packages/manager/src/ports/issuing.ts'
import type { RootSigner } from '../../../packages/manager/src/ports/root-signer.ts'
import type { ClusterCommand } from '../../../packages/manager/src/state/cluster-state.ts'
import { requireFoundedAuthority } from '../../../packages/manager/src/state/founded-cluster.ts'
import { buildEvictionCommands } from '../../../packages/manager/src/state/nodes/eviction-commands.ts'
import { type ClusterStore, openStore } from '../../../packages/manager/src/state/store.ts'

const WORKER = testNodeId(7)
const tools = { random: systemRandom, verifier: systemVerifier, digest: systemDigest }

const admitted = ({ nodeId, role, csr, certificate, certificateChain }: TestNode, now: number): ClusterCommand[] => [
  {
    part: 'membership',
    command: {
      type: 'admit',
      ...{ nodeId, role, csr: csr.pem, now },
      publicKeyHash: hashPublicKey(csr.publicKey, systemDigest),
    },
  },
  {
    part: 'membership',
    command: {
      type: 'record-certificate',
      ...{ nodeId, csr: csr.pem, certificate: certificateChain },
      ...{ serial: certificate.serial, notAfter: certificate.notAfter },
    },
  },
]

/** A cluster in memory with these managers, and a worker whose first certificate waits to be signed. */
async function storeOf(
  { clusterId, root, rootKey, now }: Omit<TestCluster, 'rootKey'> & { readonly rootKey: TestCluster['rootKey'] | null },
  ...managers: TestNode[]
): Promise<ClusterStore> {
  const store = await openStore(memoryLog())
  const csr = await createCsr(createNodeKey())
  const publicKeyHash = hashPublicKey(csr.publicKey, systemDigest)
  await store.commit(() => [
    {
      part: 'authority',
      command: {
        type: 'found',
        ...{ clusterId, certificate: root.pem, privateKey: rootKey, lifetimeMs: 5 * DAY, now },
      },
    },
    ...managers.flatMap((manager) => admitted(manager, now)),
    {
      part: 'membership',
      command: { type: 'admit', nodeId: WORKER, role: 'worker', csr: csr.pem, publicKeyHash, now },
    },
  ])
  return store
}

/** Whatever issues in the cluster, with its key from the log. */
async function fromTheLog(store: ClusterStore, now: number): Promise<SigningAuthority> {
  const { certificate, privateKey, intermediates } = issuingPartsOf(requireFoundedAuthority(store.state()), now)
  const parts = { certificate, signer: openSigner(privateKey!), intermediates }
  return localAuthority(await openAuthority(parts, tools), tools)
}

/** Has the worker's certificate signed, by `first` and then by what the log has; `meanwhile` comes while the first one is being signed. */
async function issue(
  store: ClusterStore,
  {
    first,
    now,
    meanwhile,
  }: { readonly first: SigningAuthority; readonly now: number; readonly meanwhile: () => Promise<void> },
) {
  let signed = 0
  const authority = async (): Promise<SigningAuthority> => {
    if (signed > 0) return await fromTheLog(store, now)
    return {
      ...first,
      issue: async (...words) => {
        signed += 1
        const certificate = await first.issue(...words)
        await meanwhile()
        return certificate
      },
    }
  }
  const own = {
    authority,
    renew: () => undefined,
    expose: async () => {
      await Promise.resolve()
    },
    run: async () => {
      await Promise.resolve()
    },
  }
  const { signal } = new AbortController()
  await createCertificateIssuing({ store, now: () => now, rootSigner: null, intermediate: own, signal }).issueNow(
    WORKER,
  )
  expect(signed).toBe(1)
  return parseCertificateChain(nodeOf(store.state().membership, WORKER)?.certificate ?? '')
}

describe('a cluster change while a certificate is being signed', () => {
  it('the certificate is signed again by the new root if a root rotation began during the signing', async () => {
    const cluster = await testCluster()
    const { now } = cluster
    const store = await storeOf(cluster, await cluster.issue({ role: 'manager' }))
    const next = await testRoot('swarm-ca-2', now)
    const cross = await crossed(next, rootOfCluster(cluster), now)
    const meanwhile = async (): Promise<void> => {
      const commands = [start(next, cross, now), { type: 'begin-reissue', now } as const]
      await store.commit(() => commands.map((command) => ({ part: 'authority', command })))
    }
    const [leaf] = await issue(store, { first: await fromTheLog(store, now), now, meanwhile })
    expect(leaf?.authorityKeyId).toEqual(next.certificate.subjectKeyId)
  })

  it('the certificate is signed again by the root if the issuing manager was removed during the signing', async () => {
    const cluster = await testCluster()
    const { now } = cluster
    const issuer = await issuingManager({ cluster })
    const store = await storeOf(cluster, await cluster.issue({ role: 'manager' }), issuer.manager)
    const meanwhile = async (): Promise<void> => {
      await store.commit((state) => buildEvictionCommands(state, issuer.manager.nodeId, 'gone', now))
    }
    const chain = await issue(store, { first: localAuthority(issuer.authority, tools), now, meanwhile })
    expect(chain.map(({ issuer: { der } }) => der)).toEqual([cluster.root.subject.der])
  })
})

describe('a certificate that is signed before the admission of its node', () => {
  const { signal } = new AbortController()
  async function scene(rootSigner: RootSigner | null = null) {
    const cluster = await testCluster()
    const { now } = cluster
    const store = await storeOf(cluster, await cluster.issue({ role: 'manager' }))
    const csr = await createCsr(createNodeKey())
    const publicKeyHash = hashPublicKey(csr.publicKey, systemDigest)
    const admission: Admission = {
      type: 'admit',
      nodeId: testNodeId(8),
      role: 'worker',
      csr: csr.pem,
      publicKeyHash,
      now,
    }
    const issuing = createCertificateIssuing({ store, now: () => now, rootSigner, signal })
    const record = await issuing.signAhead(admission, csr, 'token')
    const recordedFor = (changes: Partial<Admission>) =>
      record?.(store.state(), [{ part: 'membership', command: { ...admission, ...changes } }])
    return { cluster, store, record, recordedFor }
  }

  it('is recorded only with the admission for which it was signed', async () => {
    const { store, record, recordedFor } = await scene()
    expect(recordedFor({})).toMatchObject([{ command: { type: 'record-certificate' } }])
    expect(record?.(store.state(), [])).toEqual([])
    const others: Partial<Admission>[] = [
      { nodeId: WORKER },
      { csr: 'another' },
      { role: 'manager' },
      { zone: parseZone('other') },
      { removeAfterMs: 60_000 },
    ]
    for (const changes of others) expect(recordedFor(changes)).toEqual([])
  })

  it('is dropped if a new root has begun to issue', async () => {
    const { cluster, store, recordedFor } = await scene()
    const { now } = cluster
    const next = await testRoot('swarm-ca-2', now)
    const commands = [
      start(next, await crossed(next, rootOfCluster(cluster), now), now),
      { type: 'begin-reissue', now } as const,
    ]
    await store.commit(() => commands.map((command) => ({ part: 'authority', command })))
    expect(recordedFor({})).toEqual([])
  })

  it('is not requested from a signer outside the process', async () => {
    expect((await scene({} as RootSigner)).record).toBeNull()
  })
})

it('signs without a restart after its HSM has failed the first request', async () => {
  const cluster = await testCluster()
  const store = await storeOf({ ...cluster, rootKey: null })
  const signer = vi.fn(async () => openSigner(cluster.rootKey)).mockRejectedValueOnce(new Error('the HSM is down'))
  const { signal } = new AbortController()
  const issuing = createCertificateIssuing({
    store,
    now: () => cluster.now,
    rootSigner: { kind: 'hsm', signer },
    signal,
  })
  await expect(issuing.issueNow(WORKER)).rejects.toThrow('the HSM is down')
  await issuing.issueNow(WORKER)
  expect(nodeOf(store.state().membership, WORKER)?.status).toBe('issued')
})

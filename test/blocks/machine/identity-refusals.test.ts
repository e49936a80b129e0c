import { symlinkSync } from 'node:fs'
import {
  memoryStore,
  openIdentity,
  systemClock,
  systemDigest,
  systemRandom,
  systemVerifier,
} from 'leastwise/identity/node'
import { type ClusterId, issueCertificate, parseCsr } from 'leastwise/identity/parts'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { joinAndSave } from '../../../blocks/machine/src/identity/joining/join.ts'
import { requires } from '../../support/probes.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { testCluster, testClusterId, testNodeId } from '../../support/test-authority.ts'
import { ask, closedAtEnd, memoryCa, newGrant, serve, wrong } from './support.ts'

const HOUR_MS = 3_600_000
const cluster = await testCluster()
const trustBundle = cluster.root.pem

/** Signs with the root of the cluster, and puts the given cluster id into the certificate. */
const signFor = (clusterId: ClusterId) =>
  vi.fn(async (csr: string): Promise<string> => {
    const grant = { nodeId: testNodeId(1), role: 'worker', clusterId, lifetimeMs: HOUR_MS } as const
    const ports = { random: systemRandom, digest: systemDigest, verifier: systemVerifier, now: Date.now() }
    return (await issueCertificate(cluster.authority, parseCsr(csr), grant, ports)).pem
  })
const clockAt = (now: () => number) => ({ ...systemClock, now })

describe('openIdentity', () => {
  it('sends no request if the root of its trust bundle has expired', async () => {
    const [join, clock] = [signFor(cluster.clusterId), clockAt(() => cluster.root.notAfter + HOUR_MS)]
    await expect(openIdentity({ store: memoryStore(), clock, trustBundle, join, renew: join })).rejects.toThrowCode(
      'TRUST_BUNDLE_ROOT_INVALID',
    )
    expect(join).not.toHaveBeenCalled()
  })

  it('takes no certificate of another cluster with the same root, in a renewal or in a second join', async () => {
    const [join, renew] = [signFor(cluster.clusterId), signFor(testClusterId(2))]
    const me = closedAtEnd(await openIdentity({ store: memoryStore(), trustBundle, join, renew }))
    await expect(me.renewNow()).rejects.toThrowCode('ISSUED_SUBJECT_MISMATCH')
    const file = { record: () => ({ credentials: { clusterId: cluster.clusterId }, formerRoots: [] }), update: vi.fn() }
    await expect(joinAndSave({ trustBundle, join: renew }, wrong(file), systemClock)).rejects.toThrowCode(
      'IDENTITY_OF_ANOTHER_CA',
    )
  })

  describe('with a stored identity and a token', () => {
    async function joined() {
      const join = signFor(cluster.clusterId)
      const options = { directory: tempDir(), trustBundle, join, renew: join }
      await using me = await openIdentity(options)
      join.mockClear()
      return { options: { ...options, token: 'a token' }, notAfter: me.expiresAt }
    }

    it('refuses the root of another CA until the last millisecond of its certificate', async () => {
      const [{ options, notAfter }, { root }] = [await joined(), await testCluster()]
      await expect(
        openIdentity({ ...options, trustBundle: root.pem, clock: clockAt(() => notAfter) }),
      ).rejects.toThrowCode('IDENTITY_OF_ANOTHER_CA')
    })

    it('does not join again because its list of evictions cannot be read', requires('POSIX'), async () => {
      const { options } = await joined()
      symlinkSync('nowhere', `${options.directory}/identity.evictions`)
      await expect(openIdentity(options)).rejects.toThrowCode('EVICTION_FILE_FAILED')
      expect(options.join).not.toHaveBeenCalled()
    })
  })
})

describe('a connection between two identities', () => {
  async function pair() {
    const [ca, grant, now] = [await memoryCa(), { ...newGrant(), lifetimeMs: HOUR_MS }, vi.fn(() => Date.now())]
    const clock = clockAt(now)
    const manager = closedAtEnd(await openIdentity({ store: memoryStore(), ca, clock }))
    const join = async (csr: string): Promise<string> => await ca.sign(csr, grant)
    const worker = await openIdentity({ store: memoryStore(), trustBundle: ca.trustBundle, join, renew: join })
    return { manager, worker: closedAtEnd(worker), now }
  }

  it('fails with the cause if the certificate of the client has ended by the system clock', async () => {
    const { manager, worker } = await pair()
    const url = await serve(manager, () => 'served')
    vi.useFakeTimers({ toFake: ['Date'], now: worker.expiresAt + 1 })
    onTestFinished(() => void vi.useRealTimers())
    await expect(ask(url, worker.clientOptions())).rejects.toThrowCode('IDENTITY_EXPIRED')
  })

  it('is not admitted if the certificate of the client ends during peerOf', async () => {
    const { manager, worker, now } = await pair()
    const url = await serve(manager, (incoming) => {
      // The first verification still sees a valid certificate.
      now.mockReturnValueOnce(Date.now()).mockReturnValue(Date.now() + 2 * HOUR_MS)
      return manager.peerOf(incoming, 'worker').role
    })
    expect(await ask(url, worker.clientOptions())).toBe('PEER_EXPIRED')
  })
})

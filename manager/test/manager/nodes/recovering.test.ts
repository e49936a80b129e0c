import { join } from 'node:path'
import { createPendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import { createNodeKey, openKeyFile, openSigner, systemDigest } from 'leastwise/identity/node/parts'
import { createCsr, parseCertificateChain } from 'leastwise/identity/parts'
import { memoryLog } from 'leastwise/raftlog'
import type { RecoverRequest } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { nodeOf } from '../../../../blocks/membership/src/membership/membership-state.ts'
import { recoveryClaimOf } from '../../../../blocks/membership/src/recovery/recoveries.ts'
import { signRecovery } from '../../../../blocks/membership/src/recovery/recovery-statement.ts'
import { hashPublicKey } from '../../../../packages/tokens/src/token-hash.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { type TestNode, testCluster } from '../../../../test/support/test-authority.ts'
import { loadRecoveryKey, saveRecoveryKey } from '../../../packages/contract/src/system/files/credentials.ts'
import { createCertificateIssuing } from '../../../packages/manager/src/ca/issuing/issuing.ts'
import { createRecoveryPort } from '../../../packages/manager/src/nodes/recovering.ts'
import { buildEvictionCommands } from '../../../packages/manager/src/state/nodes/eviction-commands.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

/** A founded cluster with one worker, `sinceMs` after whose last certificate it is now. */
async function scene(sinceMs: number) {
  const now = Date.now()
  const cluster = await testCluster({ now: now - HOUR_MS - sinceMs })
  const node = await cluster.issue({ lifetimeMs: HOUR_MS })
  const log = memoryLog()
  const store = await openStore(log)
  const issuing = createCertificateIssuing({
    store,
    now: () => now,
    rootSigner: null,
    signal: new AbortController().signal,
  })
  const { clusterId, root, rootKey } = cluster
  const { nodeId, csr, certificate, certificateChain } = node
  const publicKeyHash = hashPublicKey(csr.publicKey, systemDigest)
  const { serial, notAfter } = certificate
  await store.commit(() => [
    {
      part: 'authority',
      command: {
        type: 'found',
        clusterId,
        certificate: root.pem,
        privateKey: rootKey,
        lifetimeMs: DAY_MS,
        now: cluster.now,
      },
    },
    {
      part: 'membership',
      command: { type: 'admit', nodeId, role: 'worker', csr: csr.pem, publicKeyHash, now: cluster.now },
    },
    {
      part: 'membership',
      command: {
        type: 'record-certificate',
        nodeId,
        csr: csr.pem,
        certificate: certificateChain,
        serial,
        notAfter,
      },
    },
  ])
  const recovering = createRecoveryPort({ store, issuing, now: () => now })
  const request = async ({ privateKey }: Pick<TestNode, 'privateKey'> = node): Promise<RecoverRequest> => {
    const fresh = await createCsr(createNodeKey())
    const challenge = recovering.challenge()
    const statement = { clusterId, nodeId, serial, challenge, csr: fresh }
    const signature = await signRecovery(statement, { signer: openSigner(privateKey), digest: systemDigest })
    return { nodeId, serial, challenge, signature, csr: new TextEncoder().encode(fresh.pem) }
  }
  const recover = async (asked: RecoverRequest): Promise<{ readonly nodeId: string }> =>
    await recovering.recover(asked, { signal: new AbortController().signal })
  return { now, log, store, nodeId, node, request, recover }
}

describe('recovery of a node with an expired certificate', () => {
  it('the node gets a new certificate, which is written to the state log before the recovery request returns', async () => {
    const { now, log, store, nodeId, node, request, recover } = await scene(DAY_MS)
    expect(await recover(await request())).toEqual({ nodeId })
    const record = nodeOf(store.state().membership, nodeId)
    expect(record).toMatchObject({ status: 'issued' })
    expect(record?.serial).not.toBe(node.certificate.serial)
    expect(parseCertificateChain(record?.certificate ?? '')[0]?.notAfter).toBeGreaterThan(now)
    expect((await openStore(log)).state()).toEqual(store.state())
  })

  it('a node that reconnects after the recovery grace period must wait for approval, even across a manager restart', async () => {
    const { now, log, store, nodeId, request, recover } = await scene(8 * DAY_MS)
    const asked = await request()
    await expect(recover(asked)).rejects.toThrowCode('RECOVERY_AWAITS_APPROVAL')
    const kept = (await openStore(log)).state().recoveries
    expect(recoveryClaimOf(kept, nodeId)).toMatchObject({ nodeId, approvedUntil: null })
    await store.commit(() => [{ part: 'recoveries', command: { type: 'approve-recovery', nodeId, now } }])
    expect(await recover(asked)).toEqual({ nodeId })
    expect(recoveryClaimOf(store.state().recoveries, nodeId)).toBe(null)
    const { commit } = store
    await commit((state) => buildEvictionCommands(state, nodeId, 'over', now))
    await expect(recover(await request())).rejects.toThrowCode('NODE_EVICTED')
  })

  it('evicting a node cancels its pending approval request', async () => {
    const { now, store, nodeId, request, recover } = await scene(8 * DAY_MS)
    await expect(recover(await request())).rejects.toThrowCode('RECOVERY_AWAITS_APPROVAL')
    await store.commit((state) => buildEvictionCommands(state, nodeId, 'over', now))
    expect(recoveryClaimOf(store.state().recoveries, nodeId)).toBe(null)
  })

  it('refuses a recovery request for a key that never had a certificate, and writes nothing to the state log', async () => {
    const { store, request, recover } = await scene(DAY_MS)
    const before = store.state()
    const { node: stranger } = await scene(DAY_MS)
    await expect(recover(await request(stranger))).rejects.toThrowCode('RECOVERY_PROOF_INVALID')
    expect(store.state()).toBe(before)
  })
})

describe("a worker's recovery key", () => {
  it('the recovery key is saved to a separate file and loaded unchanged', async () => {
    const path = join(tempDir(), 'recovery.key')
    expect(await loadRecoveryKey(await openKeyFile(path))).toBe(null)
    const key = await createPendingKey()
    await saveRecoveryKey(await openKeyFile(path), key)
    const kept = await loadRecoveryKey(await openKeyFile(path))
    expect(kept).toEqual({
      privateKey: new Uint8Array(key.privateKey),
      publicKey: new Uint8Array(key.publicKey),
      csr: new Uint8Array(key.csr),
    })
  })
})

import { IDENTITY_LABEL } from '@leastwise/contract'
import { systemDigest, systemRandom, systemVerifier } from 'leastwise/identity/node/parts'
import { issueCertificate, parseCsr, parseNodeId } from 'leastwise/identity/parts'
import type { AskForTaskIdentity, Task } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { manualClock } from '../../../../test/support/manual-clock.ts'
import { testCluster, testNodeId } from '../../../../test/support/test-authority.ts'
import { isWiped, watchBuffers } from '../../../../test/support/watched-buffers.ts'
import { createTaskIdentityRenewer } from '../../../packages/agent/src/identities/identity-renewer.ts'

const HOUR_MS = 3_600_000
const { authority, clusterId, now } = await testCluster()
const identity = { certificate: 'svid.pem', lifetimeMs: HOUR_MS }
const task = {
  id: 'task',
  container: { labels: { [IDENTITY_LABEL]: JSON.stringify({ identity }) } },
} as unknown as Task
const noSecrets = {
  reader: { read: () => Promise.reject(new Error('no secret')) },
  versions: () => new Map<string, number>(),
}

const issue: AskForTaskIdentity = async ({ csr }) => {
  const grant = { nodeId: parseNodeId(testNodeId(1)), role: 'worker', clusterId, lifetimeMs: 24 * HOUR_MS } as const
  const ports = { random: systemRandom, now, verifier: systemVerifier, digest: systemDigest }
  return { credential: (await issueCertificate(authority, parseCsr(csr), grant, ports)).pem, keyId: 'key' }
}

/** Runs a task with a certificate. Returns for each buffer with one of its private keys whether it is wiped. */
async function wipedAfter(
  steps: (
    renewer: ReturnType<typeof createTaskIdentityRenewer>,
    clock: ReturnType<typeof manualClock>,
  ) => Promise<void> | void,
): Promise<boolean[]> {
  const clock = manualClock()
  const renewer = createTaskIdentityRenewer({ clock, announce: () => undefined, onRenewed: () => undefined })
  renewer.connect(issue)
  const { buffersOf } = await watchBuffers(async () => {
    await renewer.open(task, noSecrets, new AbortController().signal)
    await steps(renewer, clock)
  })
  const wiped = buffersOf('identity-requests.ts').map(isWiped)
  renewer.clear()
  return wiped
}

describe("the private key of a task's certificate", () => {
  // Each key is in three buffers: as DER, as base64 for the masking of output, and in the file.
  const [held, gone] = [
    [true, false, false],
    [true, true, true],
  ]

  it('is wiped when a renewal replaces it', async () => {
    const wiped = await wipedAfter(async (renewer, clock) => {
      await clock.advance(HOUR_MS / 2)
      await renewer.whenFresh(task.id, new AbortController().signal)
    })
    expect(wiped).toEqual([...gone, ...held])
  })

  it('is wiped when the task ends', async () => {
    expect(await wipedAfter((renewer) => renewer.close(task.id))).toEqual(gone)
  })

  it('is wiped if the task ends before the answer of the manager', async () => {
    const wiped = await wipedAfter(async (renewer, clock) => {
      const answered = new Promise<void>((resolve) => {
        renewer.connect(async (request, options) => {
          renewer.close(task.id)
          return await issue(request, options).finally(resolve)
        })
      })
      await clock.advance(HOUR_MS / 2)
      await answered
      await clock.advance(0)
    })
    expect(wiped).toEqual([...gone, ...gone])
  })
})

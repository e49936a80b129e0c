// The backup of the CA has only an expired certificate of a worker, which has renewed since.
import { once } from 'node:events'
import { cpSync } from 'node:fs'
import { createManualClock, memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets, receiveSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../../support/temp-dir.ts'
import { until } from '../../../../support/until.ts'
import { closedAtEnd, listen, newGrant, testCa } from '../../../machine/support.ts'
import { call, watchWarnings } from '../../../protocol/support.ts'

const HOUR_MS = 3_600_000
const SETTINGS = { lifetimeMs: HOUR_MS, temporary: { zones: ['ci'] } }

async function restoreWithWorker(zone: string) {
  watchWarnings()
  const [directory, backup, store] = [tempDir(), tempDir(), memoryStore()]
  const grant = { ...newGrant(), zone }
  // The worker joins two hours ago, and renews now.
  for (const ageMs of [2 * HOUR_MS, 0]) {
    if (ageMs === 0) cpSync(directory, backup, { recursive: true })
    const clock = createManualClock({ now: Date.now() - ageMs })
    await using ca = await openCa({ ...SETTINGS, directory, clock })
    const join = async (csr: string): Promise<string> => await ca.sign(csr, grant)
    const renew = async (csr: string): Promise<string> => await ca.renew(csr, () => grant)
    await (await openIdentity({ store, clock, trustBundle: ca.trustBundle, join, renew })).close()
  }

  const ca = await testCa({ ...SETTINGS, directory: backup })
  const secrets = closedAtEnd(await openSecrets({ store: memoryStore(), unlockKey: generateUnlockKey(), ca }))
  await secrets.put('db', 'value')
  await secrets.grant({ taskId: 'job', nodeId: grant.nodeId, files: { db: 'db' } })
  const server = closedAtEnd(await openIdentity({ store: memoryStore(), ca }))
  const url = await listen(server.serveHttps({ secrets }))
  const worker = closedAtEnd(await openIdentity({ store, url }))
  const isExpiredInCa = async (): Promise<boolean> => (await ca.node(grant.nodeId))!.expiresAt < Date.now()
  expect(await isExpiredInCa()).toBe(true)
  return { secrets, worker, isExpiredInCa, poll: async () => await call(url, 'secrets', worker.clientOptions()) }
}

it('a temporary node with a task renews at once, so that no server takes it for gone', async () => {
  const { worker, isExpiredInCa } = await restoreWithWorker('ci')
  const stop = new AbortController()
  let isRunning = false
  const receiving = receiveSecrets({
    identity: worker,
    signal: stop.signal,
    run: async ({ signal }) => {
      isRunning = true
      await once(signal, 'abort')
    },
  })
  onTestFinished(async () => {
    stop.abort()
    await receiving
  })
  await until('the start of the task', () => isRunning)
  expect(await isExpiredInCa()).toBe(false)
})

it('a temporary node that does not renew keeps its task until the release, and then learns of it', async () => {
  const { secrets, poll } = await restoreWithWorker('ci')
  expect(await poll()).toMatchObject({ tag: null })
  await secrets.release('job')
  expect(await poll()).toHaveProperty('set')
})

it('a permanent node gets its task without a renewal', async () => {
  const { poll } = await restoreWithWorker('pay')
  expect(await poll()).toHaveProperty('set')
})

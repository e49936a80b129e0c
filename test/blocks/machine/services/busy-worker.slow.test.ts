// A worker whose requests are slow, or overlap the renewal of its node.
import { setTimeout as sleep } from 'node:timers/promises'
import { selfSignedRoot } from 'leastwise/identity'
import { createNodeKey, exportPrivateKey, systemClock, systemPorts } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { confirmNewRoots } from '../../../../blocks/machine/src/identity/evictions/identity-roots.ts'
import { type AskService, createServiceRenewals } from '../../../../blocks/machine/src/services/service-renewals.ts'
import { emptyEvictionSet } from '../../../../blocks/membership/src/eviction/eviction-set.ts'
import { manualClock } from '../../../support/manual-clock.ts'
import { requires } from '../../../support/probes.ts'
import { until } from '../../../support/until.ts'
import { wrong } from '../support.ts'
import {
  countCertificates,
  grantId,
  joinNode,
  keyService,
  newStorage,
  openReplica,
  openWorker,
  type Replica,
  requestService,
} from './support.ts'

const endOfRotation = async ({ ca }: Replica) => await until('the end of the rotation', () => ca.nextRoot === null)

describe('after the leak of a root, a renewal of the node', requires('tmpfs'), () => {
  it.each(['service', 'host'])('gets no request for a %s refused', async (subject) => {
    const arrived = Promise.withResolvers<void>()
    const signLate = async (): Promise<void> => {
      arrived.resolve()
      await sleep(500)
    }
    const hosts = async (): Promise<string[]> => await signLate().then(() => ['app.example'])
    const replica = await openReplica(newStorage(), { hosts })
    const next = keyService()
    next.hooks.before = signLate
    await replica.ca.rotateRoot({ exposed: true, key: next.key })
    await endOfRotation(replica)
    const { identity, start, errors } = await openWorker(replica)

    const request = subject === 'host' ? identity.watchHostCertificate(() => undefined) : start('web')
    await arrived.promise
    await Promise.all([identity.renewNow(), request])
    expect(errors).toEqual([])
    expect(replica.events.filter(({ event }) => event === 'peer-refused')).toEqual([])
  })
})

/** Keeps services whose requests wait until the test answers them. */
async function keepServices(replica: Replica, count: number) {
  const node = await joinNode(replica)
  const grant = await grantId(replica, node.nodeId, 'web', { service: 'web' })
  const clock = manualClock(Date.now())
  const closing = new AbortController()
  onTestFinished(() => closing.abort())
  const waitingRequests: (() => void)[] = []
  const ask: AskService = async (_grant, csr) => {
    await new Promise<void>((resolve) => void waitingRequests.push(resolve))
    return wrong(await requestService(replica, node, grant, { csr }))
  }
  const worker = { roots: node.trustBundle, bundles: [] as string[], errors: [] as unknown[], writeCount: 0 }
  const held = { clusterId: node.clusterId, view: { set: emptyEvictionSet }, follow: () => undefined }
  const parts = { ask, evictions: { held }, clock, closed: closing.signal, trustBundle: () => worker.roots }
  const renewals = createServiceRenewals(wrong(parts))
  for (let index = 0; index < count; index += 1)
    renewals.keep(String(index), {
      signal: closing.signal,
      released: closing.signal,
      onFiles: async (files) => {
        worker.bundles[index] = String(files['service-ca.pem'])
        worker.writeCount += 1
        await Promise.resolve()
      },
      report: (error) => void worker.errors.push(error),
    })

  const answerAfter = async (ms: number): Promise<void> => {
    const answer = await until('a request', () => waitingRequests.shift() ?? null)
    await clock.advance(ms)
    const { writeCount } = worker
    answer()
    await until('the result', () => worker.writeCount > writeCount || worker.errors.length > 0)
  }
  return { node, worker, renewals, clock, waitingRequests, answerAfter }
}

describe('services that wait for their turn', () => {
  it('get their whole time limit, and one certificate each although the node renews', async () => {
    const { worker, renewals, clock, waitingRequests, answerAfter } = await keepServices(await openReplica(), 3)
    await until('a request', () => waitingRequests.length === 1)
    renewals.renewSoon()
    for (let index = 0; index < 3; index += 1) await answerAfter(50_000)
    await clock.advance(2000)
    expect(worker).toMatchObject({ errors: [], writeCount: 3 })
    expect(waitingRequests).toEqual([])
  })

  it.each([
    [false, [1, 2]],
    [true, [1, 1]],
  ])('keep a retired root only if it has not leaked, with exposed %s', async (exposed, rootCounts) => {
    const replica = await openReplica()
    const absentNode = await joinNode(replica)
    await absentNode.close()
    const { node, worker, renewals, clock, answerAfter } = await keepServices(replica, 2)
    await replica.ca.serviceBundle()
    await replica.ca.rotateRoot({ exposed })
    await node.updateEvictions(await replica.ca.evictions())
    await node.renewNow()
    worker.roots = node.trustBundle
    const followRoots = async (roots: string): Promise<void> => {
      worker.roots = roots
      renewals.followList(0)
      await answerAfter(0)
    }
    // The first request began with the former roots, so its service asks again.
    for (let index = 0; index < 3; index += 1) await answerAfter(0)
    expect(worker.bundles.map(countCertificates)).toEqual([2, 2])

    await replica.ca.evict(absentNode.nodeId)
    await endOfRotation(replica)
    await followRoots(replica.ca.trustBundle)
    await clock.advance(5000)
    expect(worker.bundles.map(countCertificates).toSorted((a, b) => a - b)).toEqual(rootCounts)
    expect(renewals.countUpdated()).toBe(3)
  })
})

describe('the confirmation of a new root', () => {
  /** Each service takes 20 seconds. After `doneCount` of them, the worker makes no more progress. */
  async function timeOfConfirmation(serviceCount: number, doneCount: number): Promise<number> {
    let now = 0
    const fakeSleep = vi.spyOn(systemClock, 'sleep').mockImplementation(async (ms) => {
      now += ms
      await Promise.resolve()
    })
    onTestFinished(() => fakeSleep.mockRestore())
    const key = createNodeKey()
    const root = await selfSignedRoot(key, systemPorts)
    const countUpdatedServices = (): number => Math.min(doneCount, Math.floor(now / 20_000))
    const stop = new AbortController()
    const identity = {
      adoptedRoot: () => root.pem,
      current: () => ({ privateKey: exportPrivateKey(key) }),
      hasFormerConnections: () => countUpdatedServices() < serviceCount,
      countUpdatedServices,
      send: () => {
        stop.abort(new Error('sent'))
        stop.signal.throwIfAborted()
      },
    }
    await expect(confirmNewRoots(wrong(identity), stop.signal)).rejects.toThrow('sent')
    return now
  }

  it('waits for all services while they make progress', async () => {
    expect(await timeOfConfirmation(5, 5)).toBe(100_000)
  })

  it('is sent 30 seconds after the last progress', async () => {
    expect(await timeOfConfirmation(5, 0)).toBe(30_000)
    expect(await timeOfConfirmation(5, 2)).toBe(70_000)
  })
})

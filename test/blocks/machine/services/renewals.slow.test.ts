// The renewals of services under a wrong clock, with a silent replica, and when the CA's key moves to an external CA.
import { setTimeout as sleep } from 'node:timers/promises'
import { type Certificate, openAuthority, selfSignedRoot } from 'leastwise/identity'
import { createNodeKey, memoryStore, systemClock, systemPorts } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { crossSignRoot } from '../../../../blocks/external/src/ca/cross-sign.ts'
import { localAuthority } from '../../../../blocks/external/src/ca/signing-authority.ts'
import { requires } from '../../../support/probes.ts'
import { until } from '../../../support/until.ts'
import { wrong } from '../support.ts'
import { countCertificates, filesOf, keyService, leafOf, newStorage, openReplica, openWorker } from './support.ts'

const MINUTE_MS = 60_000

describe('the services of a worker', requires('tmpfs'), () => {
  it('renew together when they are nearly due, and not again and again if the clock is ahead', async () => {
    const replica = await openReplica()
    let aheadMs = 0
    const clock = { ...systemClock, now: () => Date.now() + aheadMs }
    const worker = await openWorker(replica, 'pay', { store: memoryStore(), clock })
    const web = await worker.start('web')
    const { serialNumber } = leafOf(web)

    // A certificate of an hour is nearly due after 19 minutes, and due after 22.
    aheadMs = 20 * MINUTE_MS
    await worker.start('billing')
    await until('the early renewal', () => leafOf(web).serialNumber !== serialNumber)
    await sleep(2000)
    expect(replica.events.filter(({ event }) => event === 'service-certificate-issued')).toHaveLength(3)
    expect(worker.errors).toEqual([])
  })

  it('leave a silent replica before their request runs out of time', { timeout: 120_000 }, async () => {
    const key = createNodeKey()
    const root = (await selfSignedRoot(key, systemPorts)).pem
    const [stuck, answer] = [keyService(key), Promise.withResolvers<void>()]
    stuck.hooks.before = async () => await answer.promise
    const silent = await openReplica(newStorage(), { key: stuck.key, root })
    const ready = await openReplica(silent.storage, { key, root })
    const worker = await openWorker(silent, 'pay', { store: memoryStore(), url: [silent.url, ready.url] })
    onTestFinished(() => answer.resolve())

    await silent.secrets.grant({ taskId: 'web', nodeId: worker.nodeId, files: {}, service: 'web' })
    await until('the task', () => worker.tasks.has('web'))
    expect(worker.errors).toEqual([])
    expect(ready.events).toContainEqual(expect.objectContaining({ event: 'service-certificate-issued' }))
  })
})

describe('a CA whose key has moved to an external CA', requires('tmpfs'), () => {
  /** Returns a replica without the key, one that still has it, and the service root from before the move. */
  async function moveKey() {
    const [storage, key] = [newStorage(), createNodeKey()]
    const root = await selfSignedRoot(key, systemPorts)
    const keyHolder = await openReplica(storage, { key, root: root.pem })
    const formerBundle = await keyHolder.ca.serviceBundle()

    const { random, digest, verifier } = systemPorts
    const authority = await openAuthority({ certificate: root, signer: key }, systemPorts)
    const terms = { issuer: root, signer: key, serial: random.bytes(20), verifier }
    const crossSign = async (next: Certificate) => await crossSignRoot({ ...terms, root: next, now: Date.now() })
    const external = wrong({ ...localAuthority(authority, { random, digest, verifier }), crossSign })
    const replica = await openReplica(storage, { external, root: root.pem })
    return { replica, keyHolder, formerBundle }
  }

  it('refuses a grant with a service, and stores nothing', async () => {
    const { replica } = await moveKey()
    const grant = { taskId: 'web', nodeId: replica.identity.nodeId, files: {}, service: 'web' }
    await expect(replica.secrets.grant(grant)).rejects.toThrowCode('AUTHORITY_UNFIT')
    expect(await replica.secrets.grants()).toEqual([])
  })

  it("names that cause to the worker's onError", async () => {
    const { replica, keyHolder } = await moveKey()
    const { nodeId, errors } = await openWorker(replica)
    await keyHolder.secrets.grant({ taskId: 'web', nodeId, files: {}, service: 'web' })
    await until('the report', () => errors.length > 0)
    expect(errors[0]).toMatchObject({ code: 'AUTHORITY_UNFIT' })
    expect(String(errors[0])).toContain('an external CA has the key')
  })

  it('can still rotate its root, and then has services again', async () => {
    const { replica, keyHolder, formerBundle } = await moveKey()
    await replica.ca.evict(keyHolder.identity.nodeId)
    await replica.ca.rotateRoot({ key: createNodeKey() })
    await until('the end of the rotation', () => replica.ca.nextRoot === null)
    const task = await (await openWorker(replica)).start('web')
    expect(filesOf(task).ca).not.toContain(formerBundle)
    expect(countCertificates(filesOf(task).cert)).toBe(1)
  })
})

import { createManualClock, memoryStore, openIdentity } from 'leastwise/identity/node'
import { parseCertificateChain, parseCsr } from 'leastwise/identity/parts'
import { describe, expect, it, vi } from 'vitest'
import { until } from '../../../../support/until.ts'
import { watchWarnings } from '../../../protocol/support.ts'
import { HOUR } from '../../running-clock.ts'
import { closedAtEnd, memoryCa, newGrant } from '../../support.ts'
import { peerWith, watchAlarms } from '../../theft-support.ts'

const keyOf = (chain: string): Uint8Array => parseCertificateChain(chain)[0]!.publicKey

/** A clock whose timers never fire, and that the test can set back. */
function steppingClock() {
  const clock = { ...createManualClock(), hours: 0, now: (): number => Date.now() + clock.hours * HOUR }
  return clock
}

describe('after a failed renewal, a worker asks for the same key', () => {
  it.each(['goes on', 'restarts'])('if it %s, and for a new key in the renewal after that', async (how) => {
    watchWarnings()
    const [ca, store, clock, grant] = [await memoryCa(), memoryStore(), steppingClock(), newGrant()]
    const join = async (csr: string): Promise<string> => await ca.sign(csr, grant)
    const renew = vi.fn(join).mockRejectedValueOnce(new Error('outage'))
    const options = { store, clock, trustBundle: ca.trustBundle, join, renew }
    let worker = closedAtEnd(await openIdentity(options))
    await expect(worker.renewNow()).rejects.toThrow('outage')
    if (how === 'restarts') {
      await worker.close()
      worker = closedAtEnd(await openIdentity(options))
    }
    for (const _ of [1, 2]) await worker.renewNow()
    const [failed, retried, next] = renew.mock.calls.map(([csr]) => parseCsr(csr).publicKey)
    expect(retried).toEqual(failed)
    expect(next).not.toEqual(failed)
  })
})

describe('a server gets no certificate of a new root for a key on its leaked disk', () => {
  it.each(['goes on', 'restarts'])('if it %s after a failed renewal', async (how) => {
    watchWarnings()
    const [ca, store, clock] = [await memoryCa(), memoryStore(), steppingClock()]
    let server = closedAtEnd(await openIdentity({ store, ca, clock }))
    const sign = vi.spyOn(ca, 'sign').mockRejectedValueOnce(new Error('outage'))
    await expect(server.renewNow()).rejects.toThrow('outage')
    if (how === 'restarts') await server.close()
    await ca.rotateRoot({ exposed: true })
    if (how === 'restarts') server = closedAtEnd(await openIdentity({ store, ca, clock }))
    await until('the end of the rotation', () => ca.nextRoot === null)
    expect(keyOf(server.certificate)).not.toEqual(parseCsr(sign.mock.calls[0]![0] as string).publicKey)
  })

  it('if the write of its new key fails', async () => {
    watchWarnings()
    const [ca, store, clock] = [await memoryCa(), { ...memoryStore() }, steppingClock()]
    const append = store.append
    const write = vi.spyOn(store, 'append')
    const onRenewalFailed = vi.fn()
    const server = closedAtEnd(await openIdentity({ store, ca, clock, onRenewalFailed }))
    const sign = vi.spyOn(ca, 'sign').mockRejectedValueOnce(new Error('outage'))
    await expect(server.renewNow()).rejects.toThrow('outage')
    // The first write of a rotation stores the roots, and the second one stores the key.
    write.mockImplementationOnce(append).mockRejectedValue(new Error('the database is down'))
    await ca.rotateRoot({ exposed: true })
    await until('the failed write', () => onRenewalFailed.mock.calls.length === 2)
    write.mockImplementation(append)
    await server.renewNow()
    expect(keyOf(server.certificate)).not.toEqual(parseCsr(sign.mock.calls[0]![0] as string).publicKey)
  })

  it('if its clock steps back', async () => {
    const clock = steppingClock()
    const ca = await memoryCa({ clock })
    const server = closedAtEnd(await openIdentity({ store: memoryStore(), ca, clock }))
    clock.hours = 13
    await server.renewNow()
    const leaked = keyOf(server.certificate)
    clock.hours = 0
    await ca.rotateRoot({ exposed: true })
    await until('the end of the rotation', () => ca.nextRoot === null)
    expect(keyOf(server.certificate)).not.toEqual(leaked)
  })
})

describe('a worker whose clock is behind for a while during an exposed rotation', () => {
  async function openWorker() {
    watchWarnings()
    const [caClock, clock, store, grant] = [steppingClock(), steppingClock(), memoryStore(), newGrant()]
    const { alarms, onEvent } = watchAlarms()
    const ca = await memoryCa({ clock: caClock, onEvent })
    const renew = vi.fn(
      async (csr: string): Promise<string> => await ca.renew(csr, () => peerWith(worker.certificate, grant)),
    )
    const join = async (csr: string): Promise<string> => await ca.sign(csr, grant)
    const options = { store, clock, trustBundle: ca.trustBundle, join, renew }
    let worker = closedAtEnd(await openIdentity(options))
    const renewAt = async (hours: number): Promise<void> => {
      clock.hours = hours
      await worker.renewNow()
    }
    const restart = async (): Promise<void> => {
      await worker.close()
      clock.hours = caClock.hours
      worker = closedAtEnd(await openIdentity(options))
    }
    caClock.hours = 13
    await renewAt(13)
    await ca.rotateRoot({ exposed: true })
    return { alarms, renew, renewAt, restart }
  }

  it('renews after a restart, and is not reported as a copy', async () => {
    const { alarms, renewAt, restart } = await openWorker()
    await expect(renewAt(10)).rejects.toThrowCode('PEER_NOT_YET_VALID')
    await restart()
    for (const _ of [1, 2]) await renewAt(13)
    expect(alarms).toEqual([])
  })

  it('renews although an earlier request has not reached the CA', async () => {
    const { renew, renewAt } = await openWorker()
    renew.mockRejectedValueOnce(new Error('outage'))
    await expect(renewAt(13)).rejects.toThrow('outage')
    await expect(renewAt(10)).rejects.toThrowCode('RECOVERY_KEY_SUPERSEDED')
    await expect(renewAt(13)).resolves.toBeUndefined()
  })
})

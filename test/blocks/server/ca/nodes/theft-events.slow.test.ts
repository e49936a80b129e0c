import { memoryStore, openIdentity } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { DAY, HOUR } from '../../../machine/running-clock.ts'
import { closedAtEnd, newCsr, newGrant } from '../../../machine/support.ts'
import { certify, confirm, openLeakedCa, peerWith, renew } from '../../../machine/theft-support.ts'

describe('the event identity-duplicated', () => {
  it('comes each time that a replaced certificate renews, also in ca.sign and after a promotion', async () => {
    const { ca, real, nodeId, alarms } = await openLeakedCa()
    await ca.setRole(nodeId, 'manager')
    await renew(ca, await renew(ca, real))
    expect(alarms).toEqual([])
    await renew(ca, real)
    await ca.sign(await newCsr(), real.peer)
    expect(alarms).toEqual([`identity-duplicated ${nodeId}`, `identity-duplicated ${nodeId}`])
  })

  it('comes if the copy has renewed back to the stolen key', async () => {
    const { ca, real, nodeId, alarms } = await openLeakedCa()
    await renew(ca, await renew(ca, real), real.key)
    await renew(ca, real)
    expect(alarms).toEqual([`identity-duplicated ${nodeId}`])
  })

  it('comes if the copy has used up the certificates of the node', async () => {
    const { ca, real, nodeId, alarms } = await openLeakedCa()
    for (let [copy, count] = [real, 1]; count < 16; count += 1) copy = await renew(ca, copy)
    await expect(renew(ca, real)).rejects.toThrowCode('RENEWALS_TOO_MANY')
    expect(alarms).toEqual([`identity-duplicated ${nodeId}`])
  })

  it('does not come for a late confirmation of a root, during the rotation or after it', async () => {
    const { ca, real, pass, alarms } = await openLeakedCa()
    await ca.rotateRoot()
    const renewed = await renew(ca, real)
    await pass(0.6 * (renewed.peer.notAfter - renewed.peer.notBefore))
    expect(await confirm(ca, renewed)).toBe(renewed.peer.serial)
    expect([ca.nextRoot, await confirm(ca, renewed)]).toEqual([null, renewed.peer.serial])
    await renew(ca, renewed)
    expect(alarms).toEqual([])
  })

  it('does not come for a worker whose clock steps back behind its last renewal', async () => {
    const { ca, clock, pass, alarms } = await openLeakedCa()
    const grant = newGrant()
    let behindMs = 0
    const worker = closedAtEnd(
      await openIdentity({
        store: memoryStore(),
        clock: { ...clock, now: () => clock.now() - behindMs },
        trustBundle: ca.trustBundle,
        join: async (csr) => await ca.sign(csr, grant),
        renew: async (csr): Promise<string> => await ca.renew(csr, () => peerWith(worker.certificate, grant)),
      }),
    )
    const first = worker.certificate
    await pass(DAY)
    await worker.renewNow()
    behindMs = 3 * HOUR
    await expect(worker.renewNow()).rejects.toThrow()
    expect(worker.certificate).toBe(first)
    behindMs = 0
    await worker.renewNow()
    const { key } = worker.tls()
    await worker.renewNow()
    expect(worker.tls().key).not.toEqual(key)
    expect(alarms).toEqual([])
  })
})

describe('the event certificate-unrecorded', () => {
  it('names each renewed certificate that the CA lacks, also one with the last serial number', async () => {
    const { ca, real, stolen, alarms } = await openLeakedCa()
    const known = await certify(stolen, real.peer)
    const forged = [{ peer: { ...known.peer, serial: real.peer.serial } }, known, await certify(stolen)]
    // A routine rotation must not strand the workers of a restored CA.
    await ca.rotateRoot()
    for (const each of forged) await renew(ca, await renew(ca, each))
    expect(alarms).toEqual(forged.map(({ peer }) => `certificate-unrecorded ${peer.nodeId}`))
  })

  it('does not come for a certificate that another server has just signed', async () => {
    const { ca, real, open, alarms } = await openLeakedCa()
    await renew(ca, await renew(await open(), real))
    expect(alarms).toEqual([])
  })
})

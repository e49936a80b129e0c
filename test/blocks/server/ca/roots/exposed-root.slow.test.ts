import { generateKeyPairSync } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { createManualClock } from 'leastwise/identity/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../../../support/temp-dir.ts'
import { HOUR, runningClock } from '../../../machine/running-clock.ts'
import { memoryCa, newCsr, newGrant, testCa, wrong } from '../../../machine/support.ts'
import { certify, confirm, type Holder, openLeakedCa, renew } from '../../../machine/theft-support.ts'
import { watchWarnings } from '../../../protocol/support.ts'

const exposed = true
const newKey = (): string =>
  generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ format: 'pem', type: 'pkcs8' })

describe('the rotation of an exposed root', () => {
  it('renews no forged certificate, before and after the real machine, and after its end', async () => {
    const { ca, real, nodeId, stolen, open } = await openLeakedCa()
    const forged = [await certify(stolen, real.peer), await certify(stolen), await certify(stolen, newGrant('manager'))]
    const tryAll = async (): Promise<void> => {
      const restarted = await open()
      for (const each of forged) {
        await expect(renew(restarted, each)).rejects.toThrowCode('NODE_UNKNOWN')
        await expect(ca.sign(await newCsr(), each.peer)).rejects.toThrowCode('NODE_UNKNOWN')
        await expect(confirm(ca, each)).rejects.toThrowCode('NODE_UNKNOWN')
      }
    }
    await ca.rotateRoot({ exposed })
    await tryAll()
    const renewed = await renew(ca, real)
    await tryAll()
    await confirm(ca, renewed)
    expect(ca.nextRoot).toBeNull()
    await tryAll()
    expect(await ca.nodes()).toMatchObject([{ nodeId }])
  })

  it('takes neither a serial number nor a bare grant as a proof', async () => {
    const { ca, real, nodeId, stolen } = await openLeakedCa()
    await ca.rotateRoot({ exposed })
    const { fingerprint: _, ...withSerial } = real.peer
    const forged = { ...(await certify(stolen, real.peer)).peer, serial: real.peer.serial }
    for (const peer of [forged, withSerial, { nodeId, role: 'worker' } as const])
      await expect(ca.renew(await newCsr(), () => peer)).rejects.toThrowCode('NODE_UNKNOWN')
  })

  it('lets only one holder of an id reach the new root, also if the thief has renewed before', async () => {
    const { ca, real, nodeId, stolen, alarms } = await openLeakedCa()
    const thief = await renew(ca, await certify(stolen, real.peer))
    await ca.rotateRoot({ exposed })
    await renew(ca, thief)
    await expect(renew(ca, real)).rejects.toThrowCode('RECOVERY_KEY_SUPERSEDED')
    expect(alarms).toEqual([`certificate-unrecorded ${nodeId}`, `identity-duplicated ${nodeId}`])
  })

  it('keeps a worker that loses a response before it and during it', async () => {
    const { ca, real, alarms } = await openLeakedCa()
    const { key } = await renew(ca, real)
    await ca.rotateRoot({ exposed })
    await renew(ca, real, key)
    await confirm(ca, await renew(ca, real, key))
    expect([ca.nextRoot, alarms]).toEqual([null, []])
  })

  it('renews a manager only after its demotion, and does not hinder it in the next rotation', async () => {
    const { ca, real, nodeId } = await openLeakedCa('manager')
    await ca.rotateRoot({ exposed })
    for (const key of [undefined, real.key]) await expect(renew(ca, real, key)).rejects.toThrowCode('PEER_WRONG_ROLE')
    await ca.setRole(nodeId, 'worker')
    const demoted = await renew(ca, real)
    await confirm(ca, demoted)
    await ca.setRole(nodeId, 'manager')
    const promoted = await renew(ca, demoted)
    await ca.rotateRoot()
    await confirm(ca, await renew(ca, promoted))
    expect([ca.nextRoot, (await ca.node(nodeId))?.role]).toEqual([null, 'manager'])
  })

  it('does not certify the stolen key of a server whose expiry has ended the rotation', async () => {
    const { clock, pass } = runningClock()
    const ca = await memoryCa({ clock, lifetimeMs: HOUR })
    const server = await certify(ca, newGrant('manager'))
    await ca.rotateRoot({ exposed })
    await pass(2 * HOUR).then(ca.nodes)
    expect(ca.nextRoot).toBeNull()
    await expect(renew(ca, server, server.key)).rejects.toThrowCode('PEER_WRONG_ROLE')
  })

  it('holds at a server that has not heard of it, and for one day after finishRotation', async () => {
    const { ca, real, open, pass } = await openLeakedCa()
    const lagging = await open()
    await ca.rotateRoot({ exposed })
    await renew(ca, real)
    await ca.finishRotation()
    await expect(renew(lagging, real)).rejects.toThrowCode('RECOVERY_KEY_SUPERSEDED')
    await pass(23 * HOUR)
    await expect(renew(ca, real)).rejects.toThrowCode('RECOVERY_KEY_SUPERSEDED')
    await pass(2 * HOUR)
    await renew(ca, real)
  })

  it.each(['during', 'after'] as const)('holds in a stored sample from %s it, also after a snapshot', async (when) => {
    watchWarnings()
    const text = readFileSync(new URL('../../../../vectors/identity/exposed-root.json', import.meta.url), 'utf8')
    const sample = JSON.parse(text) as Record<typeof when | 'unlockKey', string> &
      Record<'forged' | 'real', Holder['peer']> & { now: number }
    const [options, next] = [
      { directory: tempDir(), clock: createManualClock({ now: sample.now }) },
      generateUnlockKey(),
    ]
    writeFileSync(`${options.directory}/ca.state`, sample[when], { mode: 0o600 })
    // A change of the unlock key writes a snapshot.
    await (await testCa({ ...options, unlockKey: wrong([next, sample.unlockKey]) })).close()
    const ca = await testCa({ ...options, unlockKey: next })
    expect(ca.nextRoot === null).toBe(when === 'after')
    await expect(renew(ca, { peer: sample.forged })).rejects.toThrowCode('NODE_UNKNOWN')
    await renew(ca, { peer: sample.real })
  })
})

describe('ca.rotateRoot with exposed', () => {
  it('is refused during a routine rotation, and with a value that is no boolean', async () => {
    const { ca } = await openLeakedCa()
    await expect(ca.rotateRoot({ exposed: wrong('yes') })).rejects.toThrow(TypeError)
    await ca.rotateRoot()
    await expect(ca.rotateRoot({ exposed })).rejects.toThrowCode('ROTATION_PHASE')
  })

  it('never succeeds without effect when a routine rotation starts at the same time', async () => {
    const { ca, stolen, open } = await openLeakedCa()
    const other = await open()
    const [, start] = await Promise.allSettled([other.rotateRoot(), ca.rotateRoot({ exposed })])
    const [forgery] = await Promise.allSettled([renew(ca, await certify(stolen))])
    expect([start.status, forgery.status].sort()).toEqual(['fulfilled', 'rejected'])
  })

  it('can be repeated, and a call without exposed does not lift it', async () => {
    const { ca, stolen } = await openLeakedCa()
    await ca.rotateRoot({ exposed })
    const { nextRoot } = ca
    await ca.rotateRoot({ exposed })
    await ca.rotateRoot()
    expect(ca.nextRoot).toBe(nextRoot)
    await expect(renew(ca, await certify(stolen))).rejects.toThrowCode('NODE_UNKNOWN')
  })

  it('refuses the current key and each former one', async () => {
    const [key, second] = [newKey(), newKey()]
    const ca = await memoryCa({ key })
    const root = ca.trustBundle
    const tryFirstKey = async (): Promise<void> => {
      for (const given of [{ key }, { root, key }])
        await expect(ca.rotateRoot({ ...given, exposed })).rejects.toThrowCode('ROTATION_TARGET_UNFIT')
    }
    await tryFirstKey()
    await ca.rotateRoot({ key: second, exposed })
    await ca.rotateRoot({ root: ca.trustBundle, key: second, exposed })
    await ca.rotateRoot({ exposed })
    await tryFirstKey()
    // Only a routine rotation may return to an earlier root.
    await ca.rotateRoot({ root, key })
    expect(ca.trustBundle).toBe(root)
  })
})

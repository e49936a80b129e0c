import { createManualClock, memoryStore, openIdentity } from 'leastwise/identity/node'
import { parseCertificate } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { until } from '../../../../support/until.ts'
import { copyOf, HOUR_MS, restoreWarnings } from '../../../machine/return-support.ts'
import { ask, closedAtEnd, memoryCa, newCsr, newGrant, renewingManager, testMachine } from '../../../machine/support.ts'

/** Returns what `peerOf` would give for this certificate. */
function peerWith(grant: ReturnType<typeof newGrant>, pem: string): typeof grant {
  const { serial, notBefore, notAfter } = parseCertificate(pem)
  return Object.assign({ serial, notBefore, notAfter }, grant)
}

describe('a restored CA of the blocks', () => {
  it('warns once, and names the remedy, when a node that it lacks calls its server', async () => {
    const [store, warnings] = [memoryStore(), restoreWarnings()]
    const ca = await memoryCa({ store })
    const [known, backup] = [await testMachine(ca), await copyOf(store, 'ca')]
    const late = [await testMachine(ca), await testMachine(ca)]
    const { url } = await renewingManager(await memoryCa({ store: backup }))
    for (const me of [known, ...late]) expect(await ask(url, me.clientOptions())).toBe('worker')
    await until('the warning', () => warnings().length > 0)
    expect(warnings()).toEqual([expect.stringMatching(new RegExp(`${late[0]?.nodeId}.*restored.*ca.evict`))])
  })

  it('warns at the start if its own identity has renewed since the backup', async () => {
    const [store, own, warnings] = [memoryStore(), memoryStore(), restoreWarnings()]
    const me = await openIdentity({ store: own, ca: await memoryCa({ store }) })
    const backup = await copyOf(store, 'ca')
    await me.renewNow()
    await me.close()
    await (await openIdentity({ store: own, ca: await memoryCa({ store }) })).close()
    expect(warnings()).toEqual([])
    closedAtEnd(await openIdentity({ store: own, ca: await memoryCa({ store: backup }) }))
    expect(warnings()).toHaveLength(1)
  })

  it.each([1, 20])('warns when a node with %i earlier certificates renews with a lost one', async (count) => {
    const [store, clock, grant, warnings] = [memoryStore(), createManualClock(), newGrant(), restoreWarnings()]
    const ca = await memoryCa({ store, clock, lifetimeMs: HOUR_MS })
    for (let done = 0; done < count; done += 1) {
      await clock.advance(HOUR_MS)
      await ca.sign(await newCsr(), grant)
    }
    const backup = await copyOf(store, 'ca')
    const peer = peerWith(grant, await ca.sign(await newCsr(), grant))
    await (await memoryCa({ store: backup, clock })).renew(await newCsr(), () => peer)
    expect(warnings()).toHaveLength(1)
  })
})

describe('a CA that was not restored', () => {
  it('is silent about a certificate of another process, of a former role, or before many newer ones', async () => {
    const [store, clock, warnings] = [memoryStore(), createManualClock(), restoreWarnings()]
    const [one, other] = [await memoryCa({ store, clock }), await memoryCa({ store, clock })]
    const [fresh, promoted, busy] = [newGrant(), newGrant(), newGrant()]
    const peers = []
    for (const grant of [fresh, promoted, busy]) peers.push(peerWith(grant, await one.sign(await newCsr(), grant)))
    await one.setRole(promoted.nodeId, 'manager')
    for (let done = 0; done < 17; done += 1) {
      await clock.advance(HOUR_MS)
      await one.sign(await newCsr(), { ...busy, lifetimeMs: HOUR_MS })
    }
    for (const peer of peers) expect(await other.renew(await newCsr(), () => peer)).toContain('CERTIFICATE')
    expect(warnings()).toEqual([])
  })
})

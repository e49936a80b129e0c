import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { createCsr } from 'leastwise/identity'
import { createManualClock, createNodeKey, memoryStore, openIdentity } from 'leastwise/identity/node'
import { parseCertificate } from 'leastwise/identity/parts'
import { openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { collectWarnings } from '../../../../support/warnings.ts'
import { copyOf, HOUR_MS } from '../../return-support.ts'
import { closedAtEnd, memoryCa, newCsr, newGrant } from '../../support.ts'

const CODE = 'LEASTWISE_NODE_COPIED'

/** A node with one certificate, and a CA on a manual clock. `peerWith` gives what `peerOf` would. */
async function openNode() {
  const [store, clock, grant, warnings] = [memoryStore(), createManualClock(), newGrant(), collectWarnings(CODE)]
  const ca = await memoryCa({ store, clock })
  const peerWith = (pem: string): (() => typeof grant) => {
    const { serial, notBefore, notAfter } = parseCertificate(pem)
    return () => Object.assign({ serial, notBefore, notAfter }, grant)
  }
  return { store, clock, ca, grant, warnings, peerWith, first: peerWith(await ca.sign(await newCsr(), grant)) }
}

describe('ca.renew', () => {
  it("warns once with the node's id if an old copy of a worker renews through serveHttps", async () => {
    const [ca, store, warnings] = [await memoryCa(), memoryStore(), collectWarnings(CODE)]
    const tokens = closedAtEnd(await openJoinTokens({ store: memoryStore(), trustBundle: ca.trustBundle }))
    const server = closedAtEnd(await openIdentity({ store: memoryStore(), ca })).serveHttps({ tokens })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => server.close().closeAllConnections())
    const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
    const real = closedAtEnd(await openIdentity({ store, url, token: (await tokens.create({ role: 'worker' })).token }))
    const disk = await copyOf(store, 'identity')
    await real.renewNow()
    await real.renewNow()
    expect(warnings()).toEqual([])

    await closedAtEnd(await openIdentity({ store: disk, url })).renewNow()
    expect(warnings()).toEqual([expect.stringMatching(new RegExp(`${real.nodeId}.*old copy.*ca.evict`))])
    await real.renewNow()
    expect(warnings()).toHaveLength(1)
  })

  it.each([1, 17])('warns of a copy that is %i renewals behind, also in another process', async (count) => {
    const { store, clock, ca, grant, warnings, first } = await openNode()
    const other = await memoryCa({ store, clock })
    for (let done = 0; done < count; done += 1) {
      await clock.advance(HOUR_MS)
      await ca.sign(await newCsr(), { ...grant, lifetimeMs: HOUR_MS })
    }
    expect(await other.renew(await newCsr(), first)).toContain('CERTIFICATE')
    expect(warnings()).toHaveLength(1)
  })

  it('is silent after lost responses, also if the same key gets further certificates', async () => {
    const { clock, ca, warnings, first } = await openNode()
    const [key, issued] = [createNodeKey(), new Set<string>()]
    for (const waitMs of [0, HOUR_MS, HOUR_MS, 0]) {
      issued.add(await ca.renew(await createCsr(key), () => ({ ...first(), lifetimeMs: HOUR_MS })))
      await clock.advance(waitMs)
    }
    expect([issued.size, warnings()]).toEqual([3, []])
  })

  it.each([1, 17])('is silent in a restored CA that has %i certificates of the node', async (count) => {
    const { store, clock, ca, grant, warnings, peerWith } = await openNode()
    for (let done = 1; done < count; done += 1) {
      await clock.advance(HOUR_MS)
      await ca.sign(await newCsr(), { ...grant, lifetimeMs: HOUR_MS })
    }
    const restored = await memoryCa({ store: await copyOf(store, 'ca'), clock })
    const lost = peerWith(await ca.sign(await newCsr(), grant))
    await restored.renew(await newCsr(), peerWith(await restored.renew(await newCsr(), lost)))
    expect(warnings()).toEqual([])
  })

  it('is silent if the last certificate is from a time at which the clock was ahead', async () => {
    const { store, clock, ca, warnings, first } = await openNode()
    const ahead = await memoryCa({ store, clock: { ...clock, now: () => clock.now() + 24 * HOUR_MS } })
    await ahead.renew(await newCsr(), first)
    await ca.renew(await newCsr(), first)
    expect(warnings()).toEqual([])
  })

  it('is silent about a grant that names no certificate', async () => {
    const { ca, grant, warnings } = await openNode()
    for (const _ of [1, 2]) await ca.renew(await newCsr(), () => grant)
    expect(warnings()).toEqual([])
  })
})

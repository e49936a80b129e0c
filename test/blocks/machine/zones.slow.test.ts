import { X509Certificate } from 'node:crypto'
import { text } from 'node:stream/consumers'
import { createManualClock, type Identity, memoryStore, openIdentity } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { newKey, openHost } from './host.ts'
import { ask, closedAtEnd, followUntil, machineOptions, memoryCa, newCsr, newGrant, serve, wrong } from './support.ts'

const WEEK_MS = 7 * 86_400_000
const namesOf = (pem: string): string | undefined => new X509Certificate(pem).subjectAltName

describe('the zone of a token', () => {
  it('is in the grant, the certificate, the list of nodes and the peer, also after renewals', async () => {
    const { ca, tokens, join, call } = await openHost()
    const [pay, plain] = [await join({ zone: 'pay' }), await join()]
    await pay.renewNow()
    expect(tokens.list().map(({ zone }) => zone)).toEqual(['pay', undefined])
    expect([pay.zone, plain.zone]).toEqual(['pay', undefined])
    expect(namesOf(pay.certificate)).toContain(`${pay.nodeId}.pay.${ca.clusterId}`)
    expect(await ca.node(pay.nodeId)).toMatchObject({ role: 'worker', zone: 'pay' })
    expect(await ca.nodes()).toContainEqual(await ca.node(pay.nodeId))
    expect(await ca.node(plain.nodeId)).not.toHaveProperty('zone')
    expect(await call('/pay', pay.clientOptions())).toBe('pay')
    await expect(call('/pay', plain.clientOptions())).rejects.toThrow('PEER_WRONG_ZONE')
  })

  it('outlasts a change of role and a root rotation', async () => {
    const { ca, join } = await openHost()
    const pay = await join({ zone: 'pay' })
    await ca.setRole(pay.nodeId, 'manager')
    await ca.rotateRoot()
    const root = ca.nextRoot
    await followUntil(ca, [pay], 'the new root and role', () => pay.role === 'manager' && pay.trustBundle === root)
    expect([pay.zone, (await ca.node(pay.nodeId))?.zone]).toEqual(['pay', 'pay'])
  })

  it('outlasts a snapshot after the last certificate has ended long before an earlier one', async () => {
    const options = { store: memoryStore(), clock: createManualClock() }
    const [ca, grant] = [await memoryCa(options), newGrant()]
    await ca.sign(await newCsr(), { ...grant, zone: 'pay' })
    await ca.sign(await newCsr(), { ...grant, lifetimeMs: 60_000 })
    for (let passed = 0; passed < 2 * WEEK_MS; passed += WEEK_MS / 21) {
      await options.clock.advance(WEEK_MS / 21)
      await ca.nodes()
    }
    const unlockKey = `SWMKEY-1-${'A'.repeat(43)}`
    await ca.lock({ unlockKey })
    expect(await (await memoryCa({ ...options, unlockKey })).node(grant.nodeId)).toMatchObject({ zone: 'pay' })
  })

  it.each(['', 'Pay', 'pay.eu', ' pay', 'pay\n', 'p'.repeat(41), 7, null])('is refused if it is %j', async (zone) => {
    const { ca, tokens } = await openHost()
    await expect(tokens.create({ role: 'worker', zone: wrong(zone) })).rejects.toThrow(/zone/)
    await expect(tokens.rotate({ role: 'worker', zone: wrong(zone) })).rejects.toThrow(/zone/)
    await expect(ca.sign(await newCsr(), { ...newGrant(), zone: wrong(zone) })).rejects.toThrow(/zone/)
    expect(tokens.list()).toEqual([])
  })

  it('is required by peerOf, which refuses a requirement that is misspelt or unset', async () => {
    const { manager, join } = await openHost()
    const pay = await join({ zone: 'pay' })
    const answerTo = async (wanted: unknown): Promise<string> => {
      const url = await serve(manager, (incoming) => {
        try {
          return manager.peerOf(incoming, wrong(wanted)).role
        } catch (error) {
          if (error instanceof TypeError) return 'TypeError'
          throw error
        }
      })
      return await ask(url, pay.clientOptions())
    }
    for (const wanted of [{ zone: 'pay' }, { role: 'worker' }]) expect(await answerTo(wanted)).toBe('worker')
    expect(await answerTo({ role: 'manager', zone: 'pay' })).toBe('PEER_WRONG_ROLE')
    for (const wanted of [
      {},
      null,
      { zones: ['pay'] },
      { role: 'worker', zone: undefined },
      { role: undefined, zone: 'pay' },
    ])
      expect(await answerTo(wanted)).toBe('TypeError')
  })
})

describe('zones of the blocks against the five attackers', () => {
  it('an external attacker with a CA of its own and the right zone name is refused', async () => {
    const [{ manager, url }, foreign] = [await openHost(), await memoryCa()]
    const { key, csr } = await newKey()
    const cert = await foreign.sign(csr, { ...newGrant(), zone: 'pay' })
    const options = { key, cert, ca: manager.trustBundle, servername: 'swarm-manager' }
    expect(await ask(`${url}/pay`, options, '{}')).toBe('PEER_UNTRUSTED')
  })

  it('an internal attacker with the certificate of a zone, but without its key, is not in the zone', async () => {
    const { manager, url, join } = await openHost()
    const [pay, { key }] = [await join({ zone: 'pay' }), await newKey()]
    const options = { ca: manager.trustBundle, servername: 'swarm-manager' }
    expect(await ask(`${url}/pay`, options, '{}')).toBe('PEER_UNKNOWN')
    await expect(ask(`${url}/pay`, { ...options, key, cert: pay.certificate }, '{}')).rejects.toThrow(
      'key values mismatch',
    )
  })

  it('a man in the middle with another CA does not get the token of a zone', async () => {
    const [{ ca, tokens }, foreign] = [await openHost(), await memoryCa()]
    const seen: string[] = []
    const url = await serve(closedAtEnd(await openIdentity({ store: memoryStore(), ca: foreign })), async (incoming) =>
      String(seen.push(await text(incoming))),
    )
    const { token } = await tokens.create({ role: 'worker', zone: 'pay' })
    const joining = openIdentity({ ...machineOptions(ca), token, join: async (_, via) => await ask(url, via, token) })
    await expect(joining).rejects.toThrow(/certificate/)
    expect([seen, tokens.list()[0]?.uses]).toEqual([[], 0])
  })

  it('a malicious worker gets no other zone by its request, and no grant moves a node to another zone', async () => {
    const { ca, join, call } = await openHost()
    const [web, plain] = [await join({ zone: 'web' }), await join()]
    const renewed = await call('/renew', web.clientOptions(), { csr: await newCsr(), zone: 'pay' })
    expect(namesOf(renewed)).toBe(namesOf(web.certificate))
    await expect(call('/pay', web.clientOptions())).rejects.toThrow('PEER_WRONG_ZONE')
    for (const { nodeId } of [web, plain])
      await expect(ca.sign(await newCsr(), { nodeId, role: 'worker', zone: 'pay' })).rejects.toThrowCode('NODE_EXISTS')
  })

  it('a malicious manager without the CA is not in the zone of the workers that it serves', async () => {
    const { manager, join } = await openHost()
    const url = await serve(manager, (incoming) => manager.peerOf(incoming, { zone: 'pay' }).role)
    expect(await ask(url, (await join({ role: 'manager' })).clientOptions())).toBe('PEER_WRONG_ZONE')
  })
})

describe('identity.isEvicted', () => {
  const failedRenewal = async (me: Identity): Promise<unknown> => await me.renewNow().catch((error: unknown) => error)

  it('is true after a list with this node, and after a refused renewal', async () => {
    const { ca, join } = await openHost()
    const [listed, refused, other] = [await join(), await join(), await join()]
    for (const { nodeId } of [listed, refused]) await ca.evict(nodeId)
    for (const me of [listed, other]) await me.updateEvictions(await ca.evictions())
    expect([await ca.node(listed.nodeId), refused.isEvicted]).toEqual([null, false])
    await failedRenewal(refused)
    expect([listed, refused, other].map(({ isEvicted }) => isEvicted)).toEqual([true, true, false])
  })

  it('stays false if the server is the evicted node', async () => {
    const { ca, manager, join } = await openHost()
    const me = await join()
    await ca.evict(manager.nodeId)
    await me.updateEvictions(await ca.evictions())
    expect(await failedRenewal(me)).toMatchObject({ code: 'PEER_EVICTED' })
    expect([me.isEvicted, manager.isEvicted]).toEqual([false, true])
  })
})

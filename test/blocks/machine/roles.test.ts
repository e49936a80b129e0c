import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { text } from 'node:stream/consumers'
import { parseCertificate, parseCertificateChain } from 'leastwise/identity/parts'
import { toX509Crl } from 'leastwise/identity/x509'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { ask, followUntil, memoryCa, newCsr, newGrant, renewingManager, serve, testCa, wrong } from './support.ts'

describe('ca.setRole', () => {
  it('promotes a worker, which renews when it gets the next list', async () => {
    const ca = await memoryCa()
    const { url, join } = await renewingManager(ca)
    const me = await join()
    await ca.setRole(me.nodeId, 'manager')
    expect(await ask(url, me.clientOptions())).toBe('worker')
    expect((await ca.nodes()).at(-1)).toEqual({
      nodeId: me.nodeId,
      role: 'manager',
      expiresAt: me.expiresAt,
      awaitsRole: true,
      delaysRotation: false,
    })
    await followUntil(ca, [me], 'the promotion', () => me.role === 'manager')
    expect(await ask(url, me.clientOptions())).toBe('manager')
    expect((await ca.nodes()).at(-1)?.awaitsRole).toBe(false)
  })

  it('stops a demoted manager as a client, on its open response, and as a server; it can still renew', async () => {
    const ca = await memoryCa()
    const { url, join } = await renewingManager(ca)
    const [demoted, service] = [await join('manager'), await join()]
    await service.updateEvictions(await ca.evictions())
    const forManagers = await serve(service, async (incoming, response) => {
      service.peerOf(incoming, 'manager')
      if (incoming.method !== 'GET') return 'served'
      response.flushHeaders()
      await once(response, 'close')
      return 'served'
    })
    const own = await serve(demoted, () => 'served')
    const toService = demoted.clientOptions({ nodeId: service.nodeId })
    await demoted.updateEvictions(await ca.evictions())
    expect([await ask(forManagers, toService), await ask(own, service.clientOptions())]).toEqual(['served', 'served'])
    const [response] = (await once(get(forManagers, toService), 'response')) as [IncomingMessage]
    const cut = expect(text(response)).rejects.toThrow('aborted')

    await ca.setRole(demoted.nodeId, 'worker')
    await service.updateEvictions(await ca.evictions())
    await cut
    expect(await ask(url, demoted.clientOptions())).toBe('worker')
    await until(
      'a new connection',
      async () => (await ask(forManagers, toService).catch(() => '')) === 'PEER_WRONG_ROLE',
    )
    await until(
      'a new connection',
      async () =>
        (await ask(own, service.clientOptions()).catch((error: unknown) => (error as { code: string }).code)) ===
        'PEER_EVICTED',
    )
    const { serial } = parseCertificateChain(demoted.certificate)[0]!
    expect(toX509Crl(await ca.crl()).entries.map(({ serialNumber }) => serialNumber)).toEqual([serial])
    await followUntil(ca, [demoted], 'the demotion', () => demoted.role === 'worker')
  })

  it('outlasts a snapshot, overrides the role of a grant, and refuses wrong calls', async () => {
    const [directory, unlockKey, csr, grant] = [tempDir(), generateUnlockKey(), await newCsr(), newGrant('manager')]
    const first = await testCa({ directory })
    await expect(first.setRole(grant.nodeId, 'worker')).rejects.toThrowCode('NODE_UNKNOWN')
    await first.sign(csr, grant)
    await expect(first.setRole(grant.nodeId, wrong('admin'))).rejects.toThrow(TypeError)
    for (const _ of [1, 2]) await first.setRole(grant.nodeId, 'worker')
    await first.lock({ unlockKey })
    await first.close()
    const ca = await testCa({ directory, unlockKey })
    expect(parseCertificate(await ca.sign(csr, grant)).dnsNames).toEqual(['swarm-worker', grant.nodeId])
    await ca.evict(grant.nodeId)
    expect(toX509Crl(await ca.crl()).entries).toHaveLength(2)
    await expect(ca.setRole(grant.nodeId, 'manager')).rejects.toThrowCode('NODE_EVICTED')
    expect(await ca.nodes()).toEqual([])
  })

  it('with the known role lets a node renew whose promotion a restore has lost', async () => {
    const [ca, grant] = [await memoryCa(), newGrant()]
    await ca.sign(await newCsr(), grant)
    const renew = async () => await ca.sign(await newCsr(), { ...grant, role: 'manager' })
    await expect(renew()).rejects.toThrowCode('NODE_EXISTS')
    await ca.setRole(grant.nodeId, 'worker')
    expect(parseCertificate(await renew()).dnsNames).toContain('swarm-worker')
  })

  it('applies to the identity of the process with the CA', async () => {
    const ca = await memoryCa()
    const { manager } = await renewingManager(ca)
    await ca.setRole(manager.nodeId, 'worker')
    await until('the demotion', () => manager.role === 'worker')
  })
})

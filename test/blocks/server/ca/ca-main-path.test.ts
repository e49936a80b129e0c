import { X509Certificate } from 'node:crypto'
import { openCa, openIdentity } from 'leastwise/identity/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'
import { closedAtEnd, newCsr } from '../../machine/support.ts'

describe('the main path of openCa', () => {
  it('signs for a token, renews, evicts, and keeps all that after a restart', async () => {
    const home = { directory: tempDir(), unlockKey: generateUnlockKey() }
    const ca = closedAtEnd(await openCa(home))
    const tokens = closedAtEnd(await openJoinTokens({ ...home, trustBundle: ca.trustBundle }))
    const { token } = await tokens.create({ role: 'worker' })
    const issued: X509Certificate[] = []
    const keep = (pem: string): string => (issued.push(new X509Certificate(pem)), pem)
    const machine = closedAtEnd(
      await openIdentity({
        directory: tempDir(),
        trustBundle: ca.trustBundle,
        join: async (csr) => keep(await ca.sign(csr, await tokens.redeem(token, { csr }))),
        renew: async (csr) => keep(await ca.renew(csr, () => grant)),
      }),
    )
    const grant: { nodeId: string; role: 'worker' } = { nodeId: machine.nodeId, role: 'worker' }
    await machine.renewNow()
    const root = new X509Certificate(ca.trustBundle)
    expect(issued.map((one) => one.verify(root.publicKey) && one.subject.endsWith(grant.nodeId))).toEqual([true, true])
    expect(await ca.nodes()).toMatchObject([grant])
    expect(await ca.evict(grant.nodeId)).toEqual({ revoked: 2 })
    await ca.close()

    const again = closedAtEnd(await openCa(home))
    expect([again.trustBundle, await again.nodes()]).toEqual([ca.trustBundle, []])
    await expect(again.sign(await newCsr(), grant)).rejects.toThrowCode('NODE_EVICTED')
    const crl = Buffer.from((await again.crl()).replaceAll(/-----[^-]+-----/g, ''), 'base64').toString('hex')
    for (const { serialNumber } of issued) expect(crl).toContain(serialNumber.toLowerCase())
    await machine.updateEvictions(await again.evictions())
    expect(machine.isEvicted).toBe(true)
  })
})

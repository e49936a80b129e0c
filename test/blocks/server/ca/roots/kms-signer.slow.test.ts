import { generateKeyPairSync, sign, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { openAuthority, type Signer, selfSignedRoot } from 'leastwise/identity'
import { memoryStore, openCa, openIdentity, systemPorts } from 'leastwise/identity/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it, vi } from 'vitest'
import { VersionedKey } from '../../../../support/versioned-key.ts'
import { collectWarnings } from '../../../../support/warnings.ts'
import { newCsr, newGrant } from '../../../machine/support.ts'

describe('a CA whose KMS has rotated the root key', () => {
  it.each(['openCa', 'rotateRoot'])(
    'signs and stores nothing with the key from %s, until it is pinned',
    async (call) => {
      const key = new VersionedKey()
      await using ca = await openCa({ store: memoryStore(), ...(call === 'openCa' && { key }) })
      if (call === 'rotateRoot') await ca.rotateRoot({ key })
      const [csr, grant] = [await newCsr(), newGrant()]
      key.rotate()
      await expect(ca.sign(csr, grant)).rejects.toThrowCode('AUTHORITY_KEY_MISMATCH')
      await ca.evict(newGrant().nodeId)
      await expect(ca.evictions()).rejects.toThrowCode('AUTHORITY_KEY_MISMATCH')
      await expect(ca.crl()).rejects.toThrowCode('AUTHORITY_KEY_MISMATCH')
      key.pinFirst()
      const { publicKey } = new X509Certificate(ca.trustBundle)
      expect(new X509Certificate(await ca.sign(csr, grant)).verify(publicKey)).toBe(true)
      expect(await ca.crl()).toContain('X509 CRL')
    },
  )

  it('names the version at its next start, and goes on to nextKey for a later root', async () => {
    const [store, key, nextKey] = [memoryStore(), new VersionedKey(), new VersionedKey()]
    await using ca = await openCa({ store, key })
    await ca.rotateRoot({ key: nextKey })
    await using other = await openCa({ store, key, nextKey })
    expect(other.trustBundle).toBe(ca.trustBundle)
    nextKey.rotate()
    await expect(openCa({ store, key: nextKey })).rejects.toThrow('pin the version')
    await expect(openCa({ store, key: new VersionedKey() })).rejects.toThrow('does not belong')
  })

  it('lets a joining machine retry until the key is pinned', async () => {
    collectWarnings()
    const key = new VersionedKey()
    await using ca = await openCa({ store: memoryStore(), key })
    await using tokens = await openJoinTokens({ store: memoryStore(), trustBundle: ca.trustBundle })
    await using me = await openIdentity({ store: memoryStore(), ca })
    await using server = me.serveHttps({ tokens }).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const { token } = await tokens.create({ role: 'worker' })
    vi.spyOn(key, 'sign').mockImplementationOnce(async (data) => await new VersionedKey().sign(data))
    const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
    await using worker = await openIdentity({ store: memoryStore(), url, token })
    expect(await ca.node(worker.nodeId)).toMatchObject({ role: 'worker' })
  })
})

it.each([
  ['a raw ECDSA signature', 'sha384', 'ieee-p1363'],
  ['another hash', 'sha256', 'der'],
] as const)('the error for a signer with %s names the required hash and encoding', async (_, hash, encoding) => {
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-384' })
  const signerWith = (digest: string, dsaEncoding: typeof encoding): Signer => ({
    keyType: 'p384',
    publicKey: publicKey.export({ format: 'der', type: 'spki' }),
    sign: (data) => Uint8Array.from(sign(digest, data, { key: privateKey, dsaEncoding })),
  })
  const certificate = await selfSignedRoot(signerWith('sha384', 'der'), systemPorts)
  const [signer, advice] = [signerWith(hash, encoding), /sha384.*DER/]
  await expect(selfSignedRoot(signer, systemPorts)).rejects.toThrow(advice)
  await expect(openAuthority({ certificate, signer }, systemPorts)).rejects.toThrow(advice)
  await expect(openCa({ store: memoryStore(), root: certificate.pem, key: signer })).rejects.toThrow(advice)
})

import { X509Certificate } from 'node:crypto'
import {
  createNodeKey,
  exportPrivateKey,
  memoryStore,
  openCa,
  systemDigest,
  systemRandom,
  systemVerifier,
} from 'leastwise/identity/node'
import { parseZone, type SigningAuthority, selfSignedRoot } from 'leastwise/identity/parts'
import { describe, expect, it, vi } from 'vitest'
import { localAuthority } from '../../../../../blocks/external/src/ca/signing-authority.ts'
import { listSignerId } from '../../../../../blocks/protocol/src/list-roots.ts'
import { testCluster } from '../../../../support/test-authority.ts'
import {
  ask,
  followUntil,
  memoryCa,
  newCsr,
  newGrant,
  renewingManager,
  serve,
  wrong,
} from '../../../machine/support.ts'

async function externalCa() {
  const { authority, root } = await testCluster()
  const signing = localAuthority(authority, { random: systemRandom, digest: systemDigest, verifier: systemVerifier })
  const issue = vi.fn<SigningAuthority['issue']>(signing.issue)
  return { issue, signing, options: { root: root.pem, external: { intermediates: [], issue } } }
}

describe('openCa with an external CA', () => {
  it('signs there, and its evictions reach the machines while that CA is down', async () => {
    const [{ issue, options }, store] = [await externalCa(), memoryStore()]
    const ca = await memoryCa({ store, ...options })
    const { join } = await renewingManager(ca)
    const [service, client] = [await join('manager'), await join()]
    await client.renewNow()
    expect(new X509Certificate(client.certificate).verify(new X509Certificate(options.root).publicKey)).toBe(true)
    const url = await serve(service, (incoming) => service.peerOf(incoming).role)
    await service.updateEvictions(await ca.evictions())
    expect(await ask(url, client.clientOptions())).toBe('worker')

    issue.mockRejectedValue(new Error('down'))
    const restarted = await memoryCa({ store, ...options })
    await restarted.evict(client.nodeId)
    await service.updateEvictions(await restarted.evictions())
    expect(await ask(url, client.clientOptions()).catch(() => 'PEER_EVICTED')).toBe('PEER_EVICTED')
    await expect(restarted.sign(await newCsr(), newGrant())).rejects.toThrow('down')
    await expect(restarted.crl()).rejects.toThrowCode('CRL_ISSUER_UNFIT')
    await expect(restarted.rotateRoot({ root: options.root, key: 'a key' })).rejects.toThrowCode(
      'ROTATION_TARGET_UNFIT',
    )
    await expect(memoryCa({ store })).rejects.toThrow('external')
  })

  it('refuses a certificate that grants more, and gives no node the id that signs lists', async () => {
    const { issue, signing, options } = await externalCa()
    const ca = await memoryCa(options)
    issue.mockImplementationOnce(
      async (csr, grant, more) => await signing.issue(csr, { ...grant, role: 'manager' }, more),
    )
    await expect(ca.sign(await newCsr(), newGrant())).rejects.toThrowCode('ISSUED_SUBJECT_MISMATCH')
    expect(await ca.nodes()).toEqual([])
    await expect(ca.sign(await newCsr(), { nodeId: listSignerId(ca.clusterId), role: 'manager' })).rejects.toThrowCode(
      'NODE_EXISTS',
    )
  })

  it('puts the zone into the certificate, and refuses an answer without it or with another one', async () => {
    const { issue, signing, options } = await externalCa()
    const [ca, grant] = [await memoryCa(options), { ...newGrant(), zone: 'pay' }]
    for (const other of [{}, { zone: parseZone('web') }]) {
      issue.mockImplementationOnce(
        async (csr, { zone: _zone, ...rest }, more) => await signing.issue(csr, { ...rest, ...other }, more),
      )
      await expect(ca.sign(await newCsr(), grant)).rejects.toThrowCode('ISSUED_NAMES_MISMATCH')
    }
    await ca.sign(await newCsr(), grant)
    expect(await ca.node(grant.nodeId)).toMatchObject({ zone: 'pay' })
  })

  it('stores nothing if the settings are wrong', async () => {
    const [{ options }, other, store] = [await externalCa(), await externalCa(), memoryStore()]
    await expect(openCa({ store, ...options, root: other.options.root })).rejects.toThrowCode('ISSUED_ISSUER_UNTRUSTED')
    await expect(openCa({ store, external: options.external })).rejects.toThrow('external needs root')
    await expect(openCa({ store, ...options, external: { urls: ['http://127.0.0.1/'] } })).rejects.toThrowCode(
      'EXTERNAL_CA_URL_INVALID',
    )
    for (const external of [{}, { urls: [] }, { url: 'https://127.0.0.1/' }, 'https://127.0.0.1/'])
      await expect(openCa({ store, ...options, external: wrong(external) })).rejects.toThrow(TypeError)
    expect(await store.read('ca', 0)).toEqual([])
  })

  it('is reached by a rotation from a root with a stored key', async () => {
    const [{ options }, store] = [await externalCa(), memoryStore()]
    const key = createNodeKey()
    const terms = { now: Date.now(), random: systemRandom, verifier: systemVerifier, commonName: 'first' }
    await memoryCa({ store, root: (await selfSignedRoot(key, terms)).pem, key: exportPrivateKey(key) })
    const ca = await memoryCa({ store, external: options.external })
    const me = await (await renewingManager(ca)).join()
    await ca.rotateRoot({ root: options.root })
    await followUntil(ca, [me], 'the end', () => me.trustBundle === options.root)
    await me.renewNow()
  })
})

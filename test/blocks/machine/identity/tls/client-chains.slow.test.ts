import { once } from 'node:events'
import type { RequestListener } from 'node:http'
import { createServer } from 'node:https'
import { createSecureContext, TLSSocket, type TlsOptions } from 'node:tls'
import * as grpc from '@grpc/grpc-js'
import { errorCodeOf } from '@leastwise/base'
import {
  createNodeKey,
  exportPrivateKey,
  type Identity,
  systemDigest,
  systemRandom,
  systemVerifier,
} from 'leastwise/identity/node/parts'
import { type ClusterId, createCsr, issueCertificate, type NodeId, parseCertificate } from 'leastwise/identity/parts'
import { describe, expect, it, vi } from 'vitest'
import { secureContextOptions } from '../../../../../blocks/mtls/src/tls/options/tls-options.ts'
import { authorityKeyId, CA, forge, LEAF, subjectKeyId, twinOf } from '../../../../packages/identity/support/forge.ts'
import { testCluster } from '../../../../support/test-authority.ts'
import { ANONYMOUS, call, openServer } from '../../../protocol/support.ts'
import { askGrpc, clientOn, serveCalls } from '../../grpc-support.ts'
import { ask, followUntil, listen, memoryCa, newCsr, testMachine } from '../../support.ts'

const tellRole =
  (me: Identity): RequestListener =>
  (request, response) => {
    try {
      response.end(me.peerOf(request).role)
    } catch (error) {
      response.end(
        `${errorCodeOf(error)}, TLS says ${request.socket instanceof TLSSocket && request.socket.authorized}`,
      )
    }
  }

/** Returns the root of a partner's CA, and a client to which that CA has given the names of a node. */
async function imitate({ clusterId, nodeId, role }: Identity) {
  const [{ authority }, signer] = [await testCluster(), createNodeKey()]
  const grant = { clusterId: clusterId as ClusterId, nodeId: nodeId as NodeId, role, lifetimeMs: 3_600_000 }
  const ports = { now: Date.now(), random: systemRandom, digest: systemDigest, verifier: systemVerifier }
  const { pem } = await issueCertificate(authority, await createCsr(signer), grant, ports)
  const root = authority.certificate.pem
  const { key } = secureContextOptions({
    privateKey: exportPrivateKey(signer),
    certificateChain: pem,
    trustBundle: root,
  })
  return { root, client: { ...ANONYMOUS, key, cert: pem, servername: 'partner.example' } }
}

describe('an external attacker whose CA is a second root of the port', () => {
  it('does not pass as a manager where an SNICallback adds that root', async () => {
    const { me } = await openServer()
    const [{ root, client }, own] = [await imitate(me), me.serverOptions()]
    const SNICallback: TlsOptions['SNICallback'] = (_name, done) =>
      done(null, createSecureContext({ ...own, ca: root }))
    const url = await listen(createServer({ ...own, SNICallback }, tellRole(me)))
    expect(await ask(url, client)).toBe('PEER_UNTRUSTED, TLS says true')
  })

  it('does not pass with a root that copies the name and the key identifier of ours', async () => {
    const [{ me, server, url }, signer] = [await openServer(), createNodeKey()]
    const [ours, manager] = [parseCertificate(me.trustBundle), parseCertificate(me.certificate)]
    const signed = { issuer: ours.subject.der, signer }
    const keyId = ours.subjectKeyId!
    const root = await forge({
      ...twinOf(ours),
      ...signed,
      publicKey: signer.publicKey,
      extensions: [...CA, subjectKeyId(keyId)],
    })
    const leaf = await forge({ ...twinOf(manager), ...signed, extensions: [...LEAF, authorityKeyId(keyId)] })
    server.setSecureContext({ ...me.serverOptions(), ca: parseCertificate(root).pem })
    const accepted = once(server, 'secureConnection') as Promise<[TLSSocket]>
    const client = { ...ANONYMOUS, key: me.tls().key, cert: parseCertificate(leaf).pem }
    expect([await ask(url, client), (await accepted)[0].authorized]).toEqual(['{"code":"PEER_UNTRUSTED"}', true])
  })

  it('gets no secret and no certificate of a worker where setSecureContext adds that root', async () => {
    const { me, server, url, secrets, join, reached } = await openServer()
    const worker = await join()
    await secrets.put('db', '4242')
    await secrets.grant({ taskId: 'job', nodeId: worker.nodeId, files: { key: 'db' } })
    const { root, client } = await imitate(worker)
    server.setSecureContext({ ...me.serverOptions(), ca: [me.trustBundle, root] })
    for (const route of ['secrets', 'renew'])
      expect(await call(url, route, client, { after: '', csr: await newCsr() })).toEqual({ code: 'PEER_UNTRUSTED' })
    expect([await ask(url, client), reached]).toEqual(['{"code":"PEER_UNTRUSTED"}', []])
  })
})

describe('a join at serveHttps', () => {
  it('verifies the signature of its request once', async () => {
    const { url, newToken } = await openServer()
    const message = { token: await newToken(), csr: await newCsr() }
    using verify = vi.spyOn(systemVerifier, 'verifyOnce')
    expect(await call(url, 'join', ANONYMOUS, message)).toHaveProperty('certificate')
    expect(verify).toHaveBeenCalledOnce()
  })
})

describe('a server that has not yet heard of a root rotation', () => {
  it('admits a client of the new root, also with its own SNICallback, over gRPC, without SNI, and after the rotation', async () => {
    const ca = await memoryCa()
    const [me, client] = [await testMachine(ca), await testMachine(ca)]
    await me.updateEvictions(await ca.evictions())
    const before = client.certificate
    await ca.rotateRoot()
    await followUntil(ca, [client], 'the renewal', () => client.certificate !== before)
    const SNICallback: TlsOptions['SNICallback'] = (_name, done) => done(null, createSecureContext(me.serverOptions()))
    const plain = await listen(createServer(me.serverOptions(), tellRole(me)))
    const withSni = await listen(createServer({ ...me.serverOptions(), SNICallback }, tellRole(me)))
    const target = await serveCalls(me, (asked) => me.peerOf(asked).role)
    const askEach = async (): Promise<string[]> => [
      await ask(plain, client.clientOptions({ role: 'worker' })),
      await ask(withSni, client.clientOptions({ role: 'worker' })),
      await askGrpc(clientOn(client.grpcChannel(grpc, { target, role: 'worker' }))),
      await ask(plain, { ...ANONYMOUS, key: client.serverOptions().key, cert: client.certificate }),
    ]
    expect(await askEach()).toEqual(Array(4).fill('worker'))
    await followUntil(ca, [me, client], 'the end', () =>
      [me, client].every((one) => ca.nextRoot === null && one.trustBundle === ca.trustBundle),
    )
    expect(await askEach()).toEqual(Array(4).fill('worker'))
  })
})

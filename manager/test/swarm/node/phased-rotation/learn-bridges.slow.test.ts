import { clientContextOptions, serverContextOptions, systemVerifier } from 'leastwise/identity/node/parts'
import { type Certificate } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { dockerCrossed, rootOfCluster } from '../../../../../test/blocks/membership/support/rotation-support.ts'
import { node, one, twoByOne } from '../../../../../test/blocks/mtls/support/rotating-nodes.ts'
import { dial, echo, identityOf, listen } from '../../../../../test/blocks/mtls/support/tls-support.ts'
import { callWith } from '../../../../../test/mistakes/support/decision.ts'
import { type TestCluster, testCluster } from '../../../../../test/support/test-authority.ts'
import { learnBridges } from '../../../../packages/swarm/src/node/phased-rotation/learn-bridges.ts'
import { selfIssuedBridges } from '../../../../packages/swarm/src/phased-rotation/self-issued-bridges.ts'

describe('a cross-signed root in Docker’s form', () => {
  const dockerLike = async (old: TestCluster, next: TestCluster, key = old.rootKey): Promise<Certificate> =>
    await dockerCrossed(rootOfCluster(next), { ...rootOfCluster(old), privateKey: key })
  const look = async (port: number, old: TestCluster, signal = new AbortController().signal) =>
    await learnBridges({
      host: '127.0.0.1',
      port,
      servername: 'swarm-manager',
      trustBundle: old.root.pem,
      roots: [old.root],
      clusterId: old.clusterId,
      now: Date.now(),
      signal,
    })

  it('is refused by TLS, and accepted once learnBridges has verified it and TLS trusts it', async () => {
    const old = await testCluster()
    const next = await testCluster()
    const cross = await dockerLike(old, next)
    const server = await node(next, 'manager', [cross], [old])
    const { port } = await listen(serverContextOptions(identityOf(server)))
    const client = clientContextOptions(identityOf(await node(old, 'worker', [], [old])))
    await expect(dial(port, client)).rejects.toThrowCode('SELF_SIGNED_CERT_IN_CHAIN')
    const learned = await look(port, old)
    expect(learned.map(({ pem }) => pem)).toEqual([cross.pem])
    const socket = await dial(port, { ...client, ca: [old.root.pem, ...learned.map(({ pem }) => pem)] })
    expect(await echo(socket, 'hello')).toBe('hello')
  })

  it('is not learned if an unknown key has signed it, or if a worker presents it', async () => {
    const old = await testCluster()
    const next = await testCluster()
    const stranger = await dockerLike(old, next, next.rootKey)
    const options = { roots: [old.root], now: Date.now(), verifier: systemVerifier }
    const leaf = (await next.issue()).certificate
    expect(selfIssuedBridges([leaf, stranger], options)).toEqual([])
    const withCheck = { ...options, isRevokedIssuer: () => true }
    expect(() => selfIssuedBridges([leaf, stranger], withCheck)).toThrow('has no option "isRevokedIssuer"')
    const forged = await listen(serverContextOptions(identityOf(await node(next, 'manager', [stranger], [old]))))
    await expect(look(forged.port, old)).rejects.toThrowCode('PEER_UNTRUSTED')
    const cross = await dockerLike(old, next)
    expect(selfIssuedBridges([leaf, cross], options)).toHaveLength(1)
    expect(selfIssuedBridges([leaf, cross], { ...options, now: cross.notAfter + 1 })).toEqual([])
    expect(selfIssuedBridges([leaf, cross], { ...options, roots: [] })).toEqual([])
    expect(selfIssuedBridges([cross], options)).toEqual([])
    expect(selfIssuedBridges([leaf, old.root], options)).toEqual([])
    // A cross-signed root of Leastwise has its own name, so TLS follows it without help.
    expect(selfIssuedBridges([leaf, twoByOne], { ...options, roots: [one.root] })).toEqual([])
    const worker = await listen(serverContextOptions(identityOf(await node(next, 'worker', [cross], [old]))))
    await expect(look(worker.port, old)).rejects.toThrowCode('PEER_WRONG_ROLE')
  })

  it('is not fetched after the signal has aborted', async () => {
    const old = await testCluster()
    const server = await listen(serverContextOptions(identityOf(await node(old, 'manager', [], [old]))))
    const reason = new Error('enough')
    await expect(look(server.port, old, AbortSignal.abort(reason))).rejects.toBe(reason)
    expect(await look(server.port, old)).toEqual([])
  })
})

it('learnBridges refuses an unknown option', async () => {
  const trust = { roots: [one.root], clusterId: one.clusterId, now: Date.now() }
  const { signal } = new AbortController()
  const options = { ...trust, host: '127.0.0.1', port: 1, servername: 'swarm-ca', trustBundle: one.root.pem, signal }
  await expect(callWith(learnBridges, { ...options, authorise: () => undefined })).rejects.toThrow(
    'learnBridges has no option "authorise"',
  )
})

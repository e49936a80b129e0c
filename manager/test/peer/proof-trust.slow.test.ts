import {
  createPrivateKey,
  generateKeyPairSync,
  hash,
  type KeyObject,
  randomUUID,
  sign,
  X509Certificate,
} from 'node:crypto'
import { getEventListeners } from 'node:events'
import { join } from 'node:path'
import { createPendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import { CompactSign, decodeJwt, decodeProtectedHeader, EmbeddedJWK, jwtVerify } from 'jose'
import { loadCredentials, type Manager, type Node, openManager, openNode } from 'leastwise'
import { openKeyFile, systemClock, systemDigest, systemVerifier } from 'leastwise/identity/node/parts'
import {
  holdEvictions,
  IdentityError,
  parseClusterId,
  parseTrustBundle,
  verifyPeerSync,
} from 'leastwise/identity/parts'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { until } from '../../../test/support/until.ts'
import { createEvictionCheck } from '../../packages/agent/src/peers/node-http.ts'
import { createRequestVerifier } from '../../packages/peer/src/proofs/request-verifier.ts'
import { openNodeWithDependencies } from '../../packages/runner/src/open-node.ts'
import { ORIGIN, proveRequest, verdictOf } from '../cluster/support/proof-support.ts'

const MINUTE_MS = 60_000
const requestWith = (dpop: string): Request => new Request(`${ORIGIN}/jobs`, { headers: { dpop } })
const proofOf = async (node: Node): Promise<string> => (await proveRequest(node))().headers.get('dpop') ?? ''
const chainOf = async (node: Node): Promise<readonly string[]> => decodeProtectedHeader(await proofOf(node)).x5c ?? []

/** A manager, a node that sends requests, and a node that verifies them. */
async function openCluster(options: { readonly issueFrom?: 'intermediate' } = {}) {
  const testbed = createTestbed()
  onTestFinished(testbed.close)
  const open = async () =>
    await testbed.openManager({ directory: 'm', listen: '127.0.0.1:4242', origin: ORIGIN, ...options })
  const manager = await open()
  const { token } = await manager.tokens.create({ role: 'worker', uses: 4 })
  const openAt = async (directory: string, more: { readonly acceptStaleEvictions?: true } = {}) =>
    await testbed.openNode({ directory, managers: [manager.address], token, origin: ORIGIN, ...more })
  const [service, agent] = [await openAt('service'), await openAt('agent')]
  const verifiers = [manager, service]
  const verdicts = async (request: () => Request) =>
    await Promise.all(verifiers.map(async (verifier) => await verdictOf(verifier, request())))
  const signals = async () => {
    const request = await proveRequest(agent)
    return await Promise.all(verifiers.map(async ({ http }) => (await http.peerOf(request()))!.signal))
  }
  const renew = async (): Promise<void> => {
    const [former] = await chainOf(agent)
    await manager.nodes.renew(agent.id)
    await until('the new certificate', async () => (await chainOf(agent))[0] !== former)
  }
  return { testbed, open, openAt, manager, service, agent, verdicts, signals, renew }
}

/** A real manager, and a way to sign any proof with the key of one of its nodes. */
async function openOnDisk() {
  const directory = tempDir()
  const manager = await openManager({ directory: join(directory, 'm'), listen: '127.0.0.1:0', origin: ORIGIN })
  onTestFinished(manager.close)
  const joinWith = async (name: string, open: typeof openNode = openNode): Promise<Node> => {
    const { token } = await manager.tokens.create({ role: 'worker' })
    const node = await open({ directory: join(directory, name), managers: [manager.address], token, origin: ORIGIN })
    onTestFinished(node.close)
    return node
  }
  const agent = await joinWith('agent')
  const credentials = await loadCredentials(await openKeyFile(join(directory, 'agent', 'node.key')))
  const ownKey = keyIn(credentials!.privateKey)
  const sample = await proofOf(agent)
  const forge = async (header: object, claims: object = {}, key: KeyObject | Uint8Array = ownKey): Promise<string> => {
    const payload = { ...decodeJwt(sample), jti: randomUUID(), iat: Date.now() / 1000, ...claims }
    return await new CompactSign(Buffer.from(JSON.stringify(payload)))
      .setProtectedHeader({ alg: 'ES256', ...decodeProtectedHeader(sample), ...header })
      .sign(key)
  }
  return { directory, manager, agent, joinWith, sample, forge, ownKey }
}

const keyIn = (der: Uint8Array): KeyObject => createPrivateKey({ key: Buffer.from(der), format: 'der', type: 'pkcs8' })

describe('the validity period of a DPoP request proof', () => {
  it('a proof expires after one minute', async () => {
    const { testbed, agent, verdicts } = await openCluster()
    const [early, late] = [await proveRequest(agent), await proveRequest(agent)]
    await testbed.advance(40_000)
    expect(await verdicts(early)).toEqual([agent.id, agent.id])
    await testbed.advance(21_000)
    expect(await verdicts(late)).toEqual(['PROOF_EXPIRED', 'PROOF_EXPIRED'])
  })

  it('a restarted verifier rejects a proof that was made before the restart', async () => {
    const { open, openAt, manager, service, agent, verdicts } = await openCluster()
    const used = await proveRequest(agent)
    expect(await verdicts(used)).toEqual([agent.id, agent.id])
    await service.close()
    const restarted: (Manager | Node)[] = [await openAt('service')]
    expect(await verdictOf(restarted[0]!, used())).toBe('PROOF_EXPIRED')
    await manager.close()
    restarted.push(await open())
    expect(await verdictOf(restarted[1]!, used())).toBe('PROOF_EXPIRED')
    for (const verifier of restarted) expect(await verdictOf(verifier, (await proveRequest(agent))())).toBe(agent.id)
  })

  it('a node cannot check proofs until it has reached a manager after its start, and still refuses invalid ones', async () => {
    const { testbed, openAt, manager, service, agent } = await openCluster()
    await service.close()
    await manager.close()
    const restarted = await openAt('service')
    const verdict = verdictOf(restarted, (await proveRequest(agent))())
    await testbed.advance(5000)
    expect(await verdict).toBe('throws PROOF_TIME_UNKNOWN')
    expect(await verdictOf(restarted, requestWith('a.b.c'))).toBe('PROOF_MALFORMED')
  })

  it('with acceptStaleEvictions, a restarted node checks proofs without a manager, by its stored list', async () => {
    const { testbed, openAt, manager, service, agent } = await openCluster()
    const evicted = await openAt('evicted')
    const ofEvicted = await proveRequest(evicted)
    await manager.nodes.evict(evicted.id)
    await expect.poll(async () => await verdictOf(service, ofEvicted())).toBe('PEER_EVICTED')
    const used = await proveRequest(agent)
    expect(await verdictOf(service, used())).toBe(agent.id)
    const strict = await openAt('strict')
    await Promise.all([service.close(), manager.close()])

    const restarted = await openAt('service', { acceptStaleEvictions: true })
    expect(await verdictOf(restarted, (await proveRequest(agent))())).toBe(agent.id)
    expect(await verdictOf(restarted, used())).toBe('PROOF_EXPIRED')
    await testbed.advance(25 * 60 * MINUTE_MS)
    expect(await verdictOf(restarted, (await proveRequest(agent))())).toBe(agent.id)
    expect(await verdictOf(strict, (await proveRequest(agent))())).toBe('throws EVICTIONS_STALE')
  })

  it('with acceptStaleEvictions, a node refuses a peer on its stored list, and every peer if the list is lost', async () => {
    const { directory, manager, agent, joinWith, forge } = await openOnDisk()
    const service = await joinWith('service')
    await manager.nodes.evict(agent.id)
    await expect.poll(async () => await verdictOf(service, requestWith(await forge({})))).toBe('PEER_EVICTED')
    await Promise.all([service.close(), manager.close()])
    const verdictAfterRestart = async (claims = {}): Promise<string> => {
      const options = { managers: [manager.address], origin: ORIGIN, acceptStaleEvictions: true }
      await using restarted = await openNode({ ...options, directory: join(directory, 'service') })
      return await verdictOf(restarted, requestWith(await forge({}, claims)))
    }
    expect(await verdictAfterRestart()).toBe('PEER_EVICTED')
    expect(await verdictAfterRestart({ iat: Date.now() / 1000 + 300 })).toBe('throws PROOF_TIME_UNKNOWN')

    const clusterId = parseClusterId(manager.clusterId)
    const evictions = holdEvictions({ clusterId, verifier: systemVerifier, digest: systemDigest })
    const check = createEvictionCheck({ evictions, acceptStaleEvictions: true }, Date.now)
    expect(() => check({ nodeId: service.id, serial: '01' })).toThrowCode('EVICTIONS_STALE')
  })

  it('an upload that a proxy holds for minutes is accepted once, also after a renewal and other requests', async () => {
    const { testbed, manager, agent, verdicts, renew } = await openCluster()
    const upload = async (signed: { body?: string } = { body: 'report' }) => {
      const headers = await agent.http.headers({ method: 'PUT', url: `${ORIGIN}/jobs`, ...signed })
      return () => new Request(`${ORIGIN}/jobs`, { method: 'PUT', headers, body: 'report' })
    }
    const [used, held, streamed, tooLate] = [await upload(), await upload(), await upload({}), await upload()]
    expect(await verdicts(used)).toEqual([agent.id, agent.id])
    await renew()
    for (let count = 0; count < 7; count += 1) {
      await testbed.advance(2 * MINUTE_MS)
      expect(await verdicts(await upload())).toEqual([agent.id, agent.id])
    }
    expect(await verdictOf(manager, held(), { maxUploadAgeMs: MINUTE_MS })).toBe('PROOF_EXPIRED')
    for (const request of [held, streamed]) expect(await verdicts(request)).toEqual([agent.id, agent.id])
    for (const request of [used, held]) expect(await verdicts(request)).toEqual(['PROOF_REPLAYED', 'PROOF_REPLAYED'])
    await testbed.advance(2 * MINUTE_MS)
    expect(await verdicts(tooLate)).toEqual(['PROOF_EXPIRED', 'PROOF_EXPIRED'])
  })

  it("if a proof's timestamp is slightly in the future, the verifier waits until that time and then accepts the proof", async () => {
    const { manager, agent, forge } = await openOnDisk()
    const at = Date.now() + 300
    expect(await verdictOf(manager, requestWith(await forge({}, { iat: at / 1000 })))).toBe(agent.id)
    expect(Date.now()).toBeGreaterThanOrEqual(at)
    expect(await verdictOf(manager, requestWith(await forge({}, { iat: at / 1000 + 59 })))).toBe('PROOF_EXPIRED')
  })

  it("nodes use the manager's time, so proofs are accepted even if the nodes' clocks are wrong by five minutes", async () => {
    const { manager, joinWith } = await openOnDisk()
    const openOff = (ms: number): typeof openNode => {
      const clock = { now: () => Date.now() + ms, sleep: systemClock.sleep }
      return async (options) => await openNodeWithDependencies(options, { clock })
    }
    const nodes = [await joinWith('fast', openOff(5 * MINUTE_MS)), await joinWith('slow', openOff(-5 * MINUTE_MS))]
    // A proof from the first round trip after the start of a verifier may seem older than that start.
    for (const sender of nodes)
      for (const verifier of [manager, ...nodes])
        await expect
          .poll(async () => await verdictOf(verifier, (await proveRequest(sender))()), { timeout: 20_000 })
          .toBe(sender.id)
  })
})

describe('DPoP request proofs after changes in the cluster', () => {
  it("evicting a node immediately invalidates that node's proofs and aborts peer.signal", async () => {
    const { manager, agent, verdicts, signals } = await openCluster()
    const [late, accepted] = [await proveRequest(agent), (await proveRequest(agent))()]
    const unasked = await manager.http.peerOf(accepted)
    const [atManager, atService] = await signals()
    await manager.nodes.evict(agent.id)
    expect(atManager?.reason).toMatchObject({ code: 'PEER_EVICTED' })
    expect(unasked?.signal.aborted).toBe(true)
    expect(await verdictOf(manager, accepted)).toBe('PEER_EVICTED')
    await expect.poll(() => atService?.aborted, { timeout: 20_000 }).toBe(true)
    expect(await verdicts(late)).toEqual(['PEER_EVICTED', 'PEER_EVICTED'])
    await agent.closed
    await expect(proveRequest(agent)).rejects.toMatchObject({ code: 'NODE_EVICTED' })
  })

  it('a manager reads the newest entries of the state log before rejecting a proof from an unknown node', async () => {
    const { manager, agent } = await openCluster()
    const { roots } = parseTrustBundle(Buffer.from(manager.trustBundle))
    const trust = { roots, clusterId: parseClusterId(manager.clusterId), verifier: systemVerifier }
    const log = { reads: 0, entries: 0, hasNodeAt: 2 }
    const http = createRequestVerifier({
      origins: [ORIGIN],
      clock: systemClock,
      roots: { present: () => roots, formerRootsDrain: () => false },
      startedAt: async () => await Promise.resolve(0),
      announce: () => undefined,
      identify: (chain) => verifyPeerSync(chain, { ...trust, now: Date.now() }),
      judge: () => {
        if (log.entries < log.hasNodeAt) throw new IdentityError('PEER_UNKNOWN', 'no such node')
      },
      catchUp: async () => {
        if (log.hasNodeAt === Infinity) throw Object.assign(new Error('no database'), { code: 'ETCD_UNAVAILABLE' })
        log.entries = await Promise.resolve((log.reads += 1))
      },
    })
    const request = await proveRequest(agent)
    expect(await verdictOf({ http }, request())).toBe('PEER_UNKNOWN')
    expect(await verdictOf({ http }, request())).toBe(agent.id)
    expect(await verdictOf({ http }, (await proveRequest(agent))())).toBe(agent.id)
    expect(log.reads).toBe(2)
    log.hasNodeAt = Infinity
    expect(await verdictOf({ http }, (await proveRequest(agent))())).toBe('throws ETCD_UNAVAILABLE')
  })

  it('a closed verifier throws for a valid proof, and refuses a request without one', async () => {
    const { manager, service, agent, verdicts } = await openCluster()
    await Promise.all([service.close(), manager.close()])
    expect(await verdicts(await proveRequest(agent))).toEqual(['throws MANAGER_NOT_RUNNING', 'throws NODE_CLOSED'])
    expect(await verdicts(await proveRequest(agent, `${ORIGIN}.evil/jobs`))).toEqual([
      'PROOF_MISMATCH',
      'PROOF_MISMATCH',
    ])
    expect(await verdicts(() => new Request(ORIGIN))).toEqual(['PROOF_MISSING', 'PROOF_MISSING'])
  })

  it('a manager proves its own requests, also after a root rotation, until it is closed', async () => {
    const { manager, service, verdicts } = await openCluster({ issueFrom: 'intermediate' })
    expect(await service.http.peerOf((await proveRequest(manager))())).toMatchObject({
      nodeId: manager.id,
      role: 'manager',
    })
    await manager.root.rotate({ exposed: true })
    await manager.root.rotated()
    await expect.poll(async () => await verdicts(await proveRequest(manager))).toEqual([manager.id, manager.id])
    await manager.close()
    await expect(proveRequest(manager)).rejects.toMatchObject({ code: 'MANAGER_NOT_RUNNING' })
  })

  it('all requests of a node share one peer.signal, which aborts when the verifier is closed', async () => {
    const { manager, service, signals } = await openCluster()
    const first = await signals()
    const listeners = first.map((signal) => getEventListeners(signal, 'abort').length)
    for (let count = 0; count < 20; count += 1) for (const signal of await signals()) expect(first).toContain(signal)
    expect(first.map((signal) => getEventListeners(signal, 'abort').length)).toEqual(listeners)
    await service.close()
    await manager.close()
    expect(first.map(({ reason }) => reason as unknown)).toMatchObject([
      { code: 'MANAGER_NOT_RUNNING' },
      { code: 'NODE_CLOSED' },
    ])
  })

  it('after a node renews its certificate, its recent proofs stay valid, and peer.signal aborts only when the old certificate expires', async () => {
    const { testbed, agent, verdicts, signals, renew } = await openCluster({ issueFrom: 'intermediate' })
    const [crossing, open] = [await proveRequest(agent), await signals()]
    const [leaf = ''] = await chainOf(agent)
    await renew()
    await testbed.advance(40_000)
    expect(await verdicts(crossing)).toEqual([agent.id, agent.id])
    expect(await verdicts(await proveRequest(agent))).toEqual([agent.id, agent.id])
    expect(open.map(({ aborted }) => aborted)).toEqual([false, false])
    const { validTo } = new X509Certificate(Buffer.from(leaf, 'base64'))
    await testbed.advance(Date.parse(validTo) - testbed.now() + 1000)
    expect(open.map(({ aborted }) => aborted)).toEqual([true, true])
  })

  it("a proof that is signed with a node's old key is rejected once 30 seconds have passed after the certificate renewal", async () => {
    const { manager, agent, forge } = await openOnDisk()
    expect(await verdictOf(manager, requestWith(await forge({})))).toBe(agent.id)
    const [former] = await chainOf(agent)
    await manager.nodes.renew(agent.id)
    await until('the new certificate', async () => (await chainOf(agent))[0] !== former)
    // The grace of the former certificate is 30 seconds, which this test does not wait for in real time.
    const { now } = Date
    onTestFinished(() => {
      Date.now = now
    })
    let aheadMs = 0
    await until('the refusal', async () => {
      aheadMs += 35_000
      Date.now = () => now() + aheadMs
      const verdict = await verdictOf(manager, requestWith(await forge({})))
      Date.now = now
      return verdict === 'PEER_UNKNOWN'
    })
  })

  it('proofs are accepted during and after a root rotation, and the header stays below 4 KiB', async () => {
    const { manager, agent, verdicts, signals } = await openCluster({ issueFrom: 'intermediate' })
    const open = await signals()
    const [first] = await chainOf(agent)
    await manager.root.rotate()
    const sizes: number[] = []
    await until('the new certificate', async () => {
      sizes.push((await proofOf(agent)).length)
      return (await chainOf(agent))[0] !== first
    })
    expect(await verdicts(await proveRequest(agent))).toEqual([agent.id, agent.id])
    await manager.root.rotated()
    expect(await verdicts(await proveRequest(agent))).toEqual([agent.id, agent.id])
    expect(open.map(({ aborted }) => aborted)).toEqual([false, false])
    expect(Math.max(...sizes)).toBeLessThan(4096)
  })

  it('replacing a compromised root invalidates earlier proofs and aborts peer.signal', async () => {
    const { manager, agent, verdicts, signals } = await openCluster()
    const [former, open] = [await proveRequest(agent), await signals()]
    await manager.root.rotate({ exposed: true })
    await manager.root.rotated()
    await expect.poll(() => open.map(({ aborted }) => aborted), { timeout: 20_000 }).toEqual([true, true])
    await expect
      .poll(async () => await verdicts(former), { timeout: 20_000 })
      .toEqual(['PEER_UNTRUSTED', 'PEER_UNTRUSTED'])
  })

  it("a verifier rejects a proof whose certificate belongs to a node's former role, to an operator, or to another cluster", async () => {
    const { manager, agent, forge } = await openOnDisk()
    const stranger = (await openCluster()).agent
    expect(await verdictOf(manager, (await proveRequest(stranger))())).toBe('PEER_UNTRUSTED')

    const { csr, privateKey } = await createPendingKey()
    const { pem } = await manager.operators.issue({ name: 'alice', csr: Buffer.from(csr).toString() })
    const certificate = new X509Certificate(pem)
    const header = { x5c: [certificate.raw.toString('base64')], jwk: certificate.publicKey.export({ format: 'jwk' }) }
    expect(await verdictOf(manager, requestWith(await forge(header, {}, keyIn(privateKey))))).toMatch(
      /^PEER_.*_INVALID$/,
    )

    const { signal } = (await manager.http.peerOf(requestWith(await forge({}))))!
    await manager.nodes.promote(agent.id)
    expect(signal.aborted).toBe(true)
    expect(await verdictOf(manager, requestWith(await forge({})))).toMatch(/^PEER_(WRONG_ROLE|UNKNOWN)$/)
  })
})

describe('the format of a DPoP request proof', () => {
  it('a proof is a standard DPoP JWT that another JOSE library can verify', async () => {
    const { agent } = await openCluster()
    const proof = await proofOf(agent)
    const { payload } = await jwtVerify(proof, EmbeddedJWK, { typ: 'dpop+jwt', algorithms: ['ES256'] })
    expect(payload).toMatchObject({ htm: 'GET', htu: `${ORIGIN}/jobs`, jti: expect.any(String) as string })
    expect(proof).toMatch(/^eyJ0eXAiOiJkcG9wK2p3dCIs[\w.-]+$/)
  })

  it('a proof has the URL in its normal form, and a proof for a query is refused without the claim qph', async () => {
    const { manager, agent, forge } = await openOnDisk()
    const url = `${ORIGIN}/u/a@b%2c%7e?at=05:06&q=%7e%2f+x`
    const signed = { htu: `${ORIGIN}/u/a@b%2C~`, qsh: hash('sha256', 'at=05:06&q=~%2F+x', 'base64url') }
    expect(decodeJwt((await proveRequest(agent, url))().headers.get('dpop') ?? '')).toMatchObject(signed)
    expect(await verdictOf(manager, new Request(url, { headers: { dpop: await forge({}, signed) } }))).toBe(
      'PROOF_MISMATCH',
    )
  })

  it('a verifier rejects a proof with a wrong key, algorithm or type, or with an unknown header field', async () => {
    const { manager, agent, sample, forge } = await openOnDisk()
    const { x5c = [] } = decodeProtectedHeader(sample)
    const other = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey
    const [, payload = '', signature = ''] = sample.split('.')
    const withHeader = (header: object): string =>
      `${Buffer.from(JSON.stringify({ ...decodeProtectedHeader(sample), ...header })).toString('base64url')}.${payload}.`
    const malformed = [
      withHeader({ alg: 'none' }),
      withHeader({ alg: 'none' }) + signature,
      await forge({ alg: 'HS512' }, {}, Buffer.from(x5c[0] ?? '', 'base64')),
      await forge({ typ: 'JWT' }),
      await forge({ jku: 'https://other.example/keys' }),
      await forge({ jwk: null }),
      await forge({ x5c: [] }),
      await forge({ x5c: [x5c, x5c, x5c, x5c, x5c].flat() }),
      await forge({}, { jti: 'x'.repeat(65) }),
      await forge({}, { iat: 'now' }),
      await forge({}, { qsh: undefined }),
      await forge({}, { qph: 1 }),
    ]
    for (const proof of malformed) expect(await verdictOf(manager, requestWith(proof))).toBe('PROOF_MALFORMED')
    expect(await verdictOf(manager, requestWith(await forge({}, {}, other)))).toBe('PROOF_FORGED')
    for (let at = 0; at < sample.length - 1; at += 13) {
      const flipped = sample.slice(0, at) + (sample[at] === 'A' ? 'B' : 'A') + sample.slice(at + 1)
      for (const proof of [flipped, sample.slice(0, at)])
        expect(await verdictOf(manager, requestWith(proof))).toMatch(/^(?!INTERNAL|ERR_)[A-Z_]+$/)
    }
    expect(await verdictOf(manager, requestWith(sample))).toBe(agent.id)
  })

  it("a verifier that knows a node's certificate still checks the signature and the encoding of each proof", async () => {
    const { manager, agent, forge, ownKey } = await openOnDisk()
    const [first, fresh] = [await forge({}), await forge({})]
    expect(await verdictOf(manager, requestWith(first))).toBe(agent.id)
    const [header = '', payload = '', signature = ''] = fresh.split('.')
    expect(first.startsWith(`${header}.`)).toBe(true)
    const encode = (text: string): string => Buffer.from(text, 'latin1').toString('base64url')
    const signed = (text: string, dsaEncoding: 'der' | 'ieee-p1363' = 'ieee-p1363'): string =>
      `${text}.${sign('sha256', Buffer.from(text), { key: ownKey, dsaEncoding }).toString('base64url')}`
    const withFields = (fields: object): string =>
      signed(`${encode(JSON.stringify({ ...decodeProtectedHeader(fresh), ...fields }))}.${payload}`)
    /** One character more than a multiple of four is not base64url. The decoder of `Buffer` would ignore it. */
    const withSpareCharacter = (part: string): string => {
      const json = Buffer.from(part, 'base64url').toString()
      return `${encode(json.padEnd(Math.ceil(json.length / 3) * 3))}A`
    }
    const malformed = {
      'another algorithm': withFields({ alg: 'ES384' }),
      'no algorithm': withFields({ alg: undefined }),
      'no type': withFields({ typ: undefined }),
      'a critical field': withFields({ crit: ['exp'] }),
      'an unencoded payload': withFields({ crit: ['b64'], b64: false }),
      'a space in the header': signed(`${header.slice(0, 8)} ${header.slice(8)}.${payload}`),
      'a spare character in the header': signed(`${withSpareCharacter(header)}.${payload}`),
      'a spare character in the claims': signed(`${header}.${withSpareCharacter(payload)}`),
      'padded claims': signed(`${header}.${payload}=`),
      'claims that are not JSON': signed(`${header}.${encode('{')}`),
      'claims that are no object': signed(`${header}.${encode('null')}`),
      'claims that are not UTF-8': signed(`${header}.${encode(JSON.stringify({ ...decodeJwt(fresh), x: '\xff' }))}`),
      'a DER signature': signed(`${header}.${payload}`, 'der'),
      'a padded signature': `${fresh}==`,
      'unused bits in the signature': fresh.slice(0, -1) + String.fromCharCode(fresh.charCodeAt(fresh.length - 1) + 1),
      'a fourth part': `${fresh}.${signature}`,
    }
    const forged = {
      'another key': await forge({}, {}, generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey),
      'other claims': `${header}.${encode(JSON.stringify({ ...decodeJwt(fresh), jti: randomUUID() }))}.${signature}`,
      'a signature of zeros': `${header}.${payload}.${'A'.repeat(86)}`,
      'a signature above the order of the curve': `${header}.${payload}.${'_'.repeat(85)}w`,
    }
    for (const [name, proof] of Object.entries(malformed))
      expect(await verdictOf(manager, requestWith(proof)), name).toBe('PROOF_MALFORMED')
    for (const [name, proof] of Object.entries(forged))
      expect(await verdictOf(manager, requestWith(proof)), name).toBe('PROOF_FORGED')
    expect(await verdictOf(manager, requestWith(signed(`${header}.${payload}`)))).toBe(agent.id)
    expect(await verdictOf(manager, requestWith(fresh))).toBe('PROOF_REPLAYED')
  })
})

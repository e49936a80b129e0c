import { createHash, createPublicKey, sign, verify, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:tls'
import { parseCertificate, parseCertificateChain, parseClusterId, parseCsr } from 'leastwise/identity'
import {
  type BlockEvent,
  createNodeKey,
  memoryStore,
  openCa,
  openIdentity,
  systemVerifier,
} from 'leastwise/identity/node'
import { noEvictions } from 'leastwise/identity/parts'
import { openSecrets } from 'leastwise/secrets/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { encodeCommonName } from '../../../blocks/protocol/src/request-subject.ts'
import { signCsr } from '../../../packages/identity/src/certificate/csr.ts'
import { blocks } from '../../docs/blocks.ts'
import { manualClock } from '../../support/manual-clock.ts'
import { tempDir } from '../../support/temp-dir.ts'
import vectors from '../../vectors/identity/block-protocol.json' with { type: 'json' }
import state from '../../vectors/identity/block-protocol-state.json' with { type: 'json' }
import { closedAtEnd, listen } from '../machine/support.ts'
import { verifyEvictionList } from '../membership/support/verify-eviction-list.ts'
import { fields, LINK_PREFIX, LIST_PREFIX, readList } from './specified-formats.ts'
import { ANONYMOUS, call, openServer, send, V1, watchWarnings } from './support.ts'

const PAGE = readFileSync(new URL('../../../docs/contributing/formats/block-protocol.md', import.meta.url), 'utf8')
const [UTF8_STRING, PRINTABLE_STRING] = [0x0c, 0x13]
const { join, keyLink, expired, confirmation } = vectors
const { nodeId, clusterId } = join

const bytesOf = (hex: string): Buffer => Buffer.from(hex, 'hex')
const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex')
const certificatesIn = (pem: string): X509Certificate[] =>
  parseCertificateChain(pem).map(({ der }) => new X509Certificate(der))
const signedLink = (nextKey: Uint8Array): Buffer =>
  Buffer.concat([Buffer.from(`${LINK_PREFIX}\n`), fields(Buffer.from(clusterId), Buffer.from(nodeId), nextKey)])
const requestWith = async (tag: number, name: string, key = createNodeKey()): Promise<string> =>
  (await signCsr(key, encodeCommonName(tag, name))).pem

/** Opens the server that has written the vectors. */
async function openRecorded(now = vectors.now, files = state.files) {
  const [directory, clock] = [tempDir(), manualClock(now)]
  for (const [name, text] of Object.entries(files)) writeFileSync(`${directory}/${name}`, text, { mode: 0o600 })
  const shared = { directory, clock, unlockKey: state.unlockKey }
  // TLS uses the system's clock, so the server's certificate must last. The CA warns of such a lifetime.
  watchWarnings()
  const ca = closedAtEnd(await openCa({ ...shared, lifetimeMs: 19 * 365 * 86_400_000 }))
  const tokens = closedAtEnd(await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle }))
  const events: BlockEvent[] = []
  const secrets = closedAtEnd(await openSecrets({ ...shared, ca, onEvent: (event) => void events.push(event) }))
  const me = closedAtEnd(await openIdentity({ store: memoryStore(), clock, ca }))
  return { ca, secrets, events, url: await listen(me.serveHttps({ tokens, secrets })) }
}

it('the specification of the protocol shows the bytes of its test vectors', () => {
  const shown = blocks(PAGE)
  const set = shown.find(({ language }) => language === 'json')!.text
  expect(JSON.parse(set)).toEqual(JSON.parse(vectors.secrets.response.set))
  const dump = shown.find(({ text }) => text.includes('LWEV'))!.text.replaceAll(/#.*|\s/g, '')
  expect(bytesOf(dump).toString('base64')).toBe(vectors.lists.find(({ name }) => name === 'continued')!.list)
  for (const prefix of [LIST_PREFIX, LINK_PREFIX]) expect(PAGE).toContain(prefix)
})

it('a joining client verifies the root by its token, and finds the cluster id only in its certificate', async () => {
  const { ca, url } = await openRecorded()
  const { trustBundle, token, csr, certificate, zone } = join
  expect(await call(url, 'trust', ANONYMOUS)).toEqual({ trustBundle })
  const digest = BigInt(`0x${sha256(trustBundle)}`)
  expect(token.split('-')[2]).toBe(digest.toString(36).padStart(50, '0'))
  const leaf = new X509Certificate((await call(url, 'join', ANONYMOUS, { token, csr }))['certificate']!)
  expect(leaf.subject).toBe(new X509Certificate(certificate).subject)
  expect(leaf.subject).toBe(`O=${ca.clusterId}\nOU=swarm-worker\nCN=${nodeId}`)
  expect(leaf.subjectAltName).toContain(`DNS:${nodeId}.${zone}.${clusterId}`)
  expect(token + new X509Certificate(trustBundle).raw.toString('latin1')).not.toContain(clusterId)
})

interface Item {
  readonly secret?: { readonly id: string; readonly value: string }
  readonly task?: {
    readonly id: string
    readonly taskId: string
    readonly references: readonly { readonly secretId: string; readonly target: string }[]
  }
}
const itemsOf = (set = ''): readonly Item[] =>
  (JSON.parse(set) as { changes: { item: Item }[] }).changes.map(({ item }) => item)

describe('the specified poll for secrets', () => {
  it('gets the set of the test vector for the first `after`, with values in unpadded base64', async () => {
    const { secrets } = await openRecorded()
    const { request, response, files } = vectors.secrets
    const sent = JSON.parse(await secrets.assignments(join, request.after)) as typeof response
    expect(Object.keys(sent)).toEqual(Object.keys(response))
    expect(JSON.parse(sent.set)).toEqual(JSON.parse(response.set))
    expect(readList(sent.evictions).decoded.entries).toEqual(readList(response.evictions).decoded.entries)
    const items = itemsOf(sent.set)
    const { references } = items.find(({ task }) => task?.taskId === 'backup')!.task!
    for (const [name, hex] of Object.entries(files.backup)) {
      const { secretId } = references.find(({ target }) => target === name)!
      const { value } = items.find(({ secret }) => secret?.id === secretId)!.secret!
      expect(value).toBe(bytesOf(hex).toString('base64').replaceAll('=', ''))
    }
  })

  it.each(vectors.reports)('reports $event.event with the test vector %#', async ({ request, event }) => {
    const { ca, events, url } = await openRecorded()
    const cert = await ca.sign(join.csr, { nodeId, role: 'worker' })
    // A poll waits until the server closes.
    call(url, 'secrets', { ...ANONYMOUS, key: state.workerKey, cert }, request).catch(() => undefined)
    await expect.poll(() => events).toMatchObject([{ ...event, nodeId }])
  })

  it('gets a whole list for `tag`, a continued list for `held`, and no unchanged set', async () => {
    const server = await openServer()
    const worker = await server.join()
    const poll = async (after?: string) => await call(server.url, 'secrets', worker.clientOptions(), { after })
    const { tag, held, set, evictions } = await poll('')
    expect(itemsOf(set)).toEqual([])
    await server.ca.evict(nodeId)
    const answers = [await poll(tag), await poll(held)]
    const bases = answers.map((answer) => readList(answer['evictions']!).decoded.base)
    expect(bases).toEqual([0, readList(evictions!).decoded.sequence])
    for (const answer of answers) expect(answer).not.toHaveProperty('set')
  })
})

describe('the specified eviction list', () => {
  it.each(vectors.lists)('$name: has the fields and the signature of its test vector', async (vector) => {
    const { decoded, signed } = readList(vector.list)
    expect(decoded).toEqual(vector.decoded)
    const signers = decoded.signers.slice(0, 1).map((der) => new X509Certificate(bytesOf(der)))
    const signerId = sha256(`leastwise list signer ${decoded.clusterId}`).slice(0, 25)
    for (const { subject } of signers) expect(subject).toBe(`O=${decoded.clusterId}\nOU=swarm-manager\nCN=${signerId}`)
    const keys = (signers.length > 0 ? signers : certificatesIn(vector.trustBundle)).map(({ publicKey }) => publicKey)
    expect(keys.filter((key) => verify('sha256', signed, key, bytesOf(decoded.signature)))).toHaveLength(1)

    const trust = { roots: parseCertificateChain(vector.trustBundle), clusterId: parseClusterId(decoded.clusterId) }
    const options = { ...trust, now: vectors.now, verifier: systemVerifier, view: noEvictions }
    const { sequence, base } = decoded
    expect(await verifyEvictionList(Buffer.from(vector.list, 'base64'), options)).toMatchObject({ sequence, base })
  })

  it('announces a root rotation, which only a PrintableString confirms', async () => {
    const { ca } = await openRecorded(vectors.now, { ...state.files, 'ca.state': state.rotatingCa })
    const [during, after] = vectors.lists.map(({ decoded }) => decoded.roots).filter((roots) => roots !== '')
    const listedRoots = async (): Promise<string> => readList(await ca.evictions()).decoded.roots
    expect(await listedRoots()).toBe(during)
    const [old, next, crossSigned] = certificatesIn(during!)
    expect([old!.toString(), next!.toString()]).toEqual([join.trustBundle, confirmation.nextRoot])
    expect([crossSigned!.verify(old!.publicKey), crossSigned!.publicKey.equals(next!.publicKey)]).toEqual([true, true])
    expect(certificatesIn(confirmation.certificate).at(-1)!.raw).toEqual(crossSigned!.raw)
    const rootId = Buffer.from(parseCertificate(confirmation.nextRoot).subjectKeyId!).toString('hex')
    expect(confirmation.commonName).toBe(`uses ${rootId}`)

    const peerOf = () => ({ nodeId, role: 'worker' }) as const
    await ca.renew(await requestWith(UTF8_STRING, confirmation.commonName), peerOf)
    expect(await ca.node(nodeId)).toMatchObject({ delaysRotation: true })
    await ca.renew(confirmation.csr, peerOf)
    expect(await ca.node(nodeId)).toMatchObject({ delaysRotation: false })
    await ca.finishRotation()
    expect(await listedRoots()).toBe(after)
  })
})

describe('the specified return of an expired worker', () => {
  it.each(['TLSv1.2', 'TLSv1.3'] as const)(
    'is needed, because its certificate closes a connection of %s',
    async (maxVersion) => {
      const port = Number(new URL((await openRecorded(expired.now)).url).port)
      const options = { host: '127.0.0.1', port, maxVersion, rejectUnauthorized: false }
      // The time limit of an unauthenticated client would close this older connection first.
      const anonymous = connect(options).resume()
      await once(anonymous, 'secureConnect')
      const socket = connect({ ...options, key: state.workerKey, cert: join.certificate }).on('error', () => undefined)
      await new Promise((resolve) => socket.resume().once('close', resolve))
      expect([socket.bytesRead, anonymous.readableEnded]).toEqual([0, false])
      anonymous.destroy()
    },
  )

  it('has a key link with big-endian lengths, a signature in DER, and padding', () => {
    const [formerKey, signature] = [bytesOf(keyLink.formerKey), bytesOf(keyLink.signature)]
    expect(signedLink(bytesOf(keyLink.nextKey)).toString('hex')).toBe(keyLink.signedBytes)
    const key = createPublicKey({ key: formerKey, format: 'der', type: 'spki' })
    expect(verify('sha256', bytesOf(keyLink.signedBytes), { key, dsaEncoding: 'der' }, signature)).toBe(true)
    expect(fields(formerKey, signature).toString('base64')).toBe(keyLink.links)
    expect(keyLink.links).toMatch(/=$/)
  })

  it('succeeds with the test vector, whose common name exceeds 64 characters', async () => {
    expect(expired.commonName).toBe(`returns ${nodeId} ${expired.now} ${keyLink.links};`)
    expect(expired.commonName.length).toBeGreaterThan(64)
    expect(Buffer.from(parseCsr(expired.csr).tbs).toString('latin1')).toContain(expired.commonName)
    const { certificate } = await call((await openRecorded(expired.now)).url, 'renew', ANONYMOUS, { csr: expired.csr })
    const leaf = new X509Certificate(certificate!)
    expect(leaf.subject).toBe(new X509Certificate(join.certificate).subject)
    expect(leaf.publicKey.export({ format: 'der', type: 'spki' }).toString('hex')).toBe(keyLink.nextKey)
  })

  it('gets the specified code for each wrong encoding', async () => {
    const [{ url }, next] = [await openRecorded(expired.now), createNodeKey()]
    const nameWith = (dsaEncoding: 'der' | 'ieee-p1363', time = expired.now): string => {
      const signature = sign('sha256', signedLink(next.publicKey), { key: state.workerKey, dsaEncoding })
      return `returns ${nodeId} ${time} ${fields(bytesOf(keyLink.formerKey), signature).toString('base64')};`
    }
    const renew = async (name: string, tag = UTF8_STRING) =>
      await call(url, 'renew', ANONYMOUS, { csr: await requestWith(tag, name, next) })
    expect(await renew(expired.commonName.replaceAll('=', ''))).toEqual({ code: 'PEER_UNKNOWN' })
    expect(await renew(nameWith('der'), PRINTABLE_STRING)).toEqual({ code: 'PEER_UNKNOWN' })
    expect(await renew(nameWith('ieee-p1363'))).toEqual({ code: 'RECOVERY_KEY_SUPERSEDED' })
    expect(await renew(nameWith('der', expired.now / 1000))).toEqual({ code: 'RECOVERY_CHALLENGE_EXPIRED' })
    expect(await renew(nameWith('der'))).toHaveProperty('certificate')
  })
})

it('an evicted worker gets the specified code on a new connection', async () => {
  const { ca, url } = await openRecorded()
  const options = { ...ANONYMOUS, key: state.workerKey, cert: await ca.sign(join.csr, { nodeId, role: 'worker' }) }
  expect(await call(url, 'evictions', options)).toHaveProperty('evictions')
  await ca.evict(nodeId)
  expect(await call(url, 'secrets', options, { after: '' })).toEqual({ code: 'PEER_EVICTED' })
})

it('the specified readiness probe takes any method, and fails for an evicted server', async () => {
  watchWarnings()
  const { ca, me, url } = await openServer()
  const probe = async (method: string) => await send(`${url}${V1}health`, { ...ANONYMOUS, method }, '')
  for (const method of ['GET', 'OPTIONS', 'POST']) expect(await probe(method)).toEqual([200, '{}'])
  await ca.evict(me.nodeId)
  expect(await probe('GET')).toEqual([503, '{}'])
})

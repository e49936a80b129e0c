// A Cloudflare Worker that follows docs/reference/compatibility.md. It keeps its CA in a Durable Object.

import { createCaKey, openCaKey } from 'ca-key.mjs'
import { issueCertificate, openAuthority, parseCertificate, selfSignedRoot } from 'leastwise/identity'
import { webClock, webDigest, webRandom, webVerifier } from 'leastwise/identity/web'
import { openEnvelope } from 'leastwise/raftlog'
import { webCipherSuite } from 'leastwise/raftlog/web'
import { createId } from 'leastwise/tokens'

const timeAtTopLevel = Date.now()
const ports = { now: webClock.now, random: webRandom, digest: webDigest, verifier: webVerifier }

export class Ca {
  constructor({ storage }, { unlockKey }) {
    this.storage = storage
    this.unlockKey = unlockKey
  }

  openEnvelope(create) {
    const keys = {
      load: async () => (await this.storage.get('keys')) ?? null,
      save: (bytes) => this.storage.put('keys', bytes),
    }
    const names = { clusterId: 'worker', logId: 'ca' }
    return openEnvelope({ ...names, keys, create, unlockKey: this.unlockKey, suite: webCipherSuite, random: webRandom })
  }

  async create() {
    const { pkcs8, publicKey } = await createCaKey()
    const root = await selfSignedRoot(await openCaKey(pkcs8, publicKey), ports)
    const envelope = await this.openEnvelope(true)
    await this.storage.put('ca', { root: root.pem, key: envelope.encrypt('key', pkcs8) })
    return root.pem
  }

  async issue({ csr, clusterId }) {
    const stored = await this.storage.get('ca')
    const envelope = await this.openEnvelope(false)
    const certificate = parseCertificate(stored.root)
    const signer = await openCaKey(envelope.decrypt('key', stored.key), certificate.publicKey)
    const authority = await openAuthority({ certificate, signer }, ports)
    const subject = { clusterId, nodeId: createId(webRandom), role: 'worker', lifetimeMs: 3_600_000 }
    return (await issueCertificate(authority, csr, subject, ports)).pem
  }

  async storeCryptoKey() {
    const pair = await crypto.subtle.generateKey({ name: 'ECDSA', namedCurve: 'P-256' }, false, ['sign', 'verify'])
    await this.storage.put('pair', pair)
    return 'stored'
  }

  async timeAtTopLevel() {
    return String(timeAtTopLevel)
  }

  async fetch(request) {
    const { method, argument } = await request.json()
    return new Response(await this[method](argument).catch(String))
  }
}

export default { fetch: (request, { ca }) => ca.get(ca.idFromName('ca')).fetch(request) }

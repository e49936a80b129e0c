import { webcrypto } from 'node:crypto'
import { goodAnswer, URL_1 } from '../../blocks/external/support/external-support.ts'
import { entry, pure } from '../support/catalogue.ts'
import {
  ca,
  clusterId,
  HOUR_MS,
  manager,
  now,
  ports,
  random,
  root,
  rootKey,
  signal,
  spiffeId,
  trustDomain,
  verifier,
  worker,
} from '../support/cluster.ts'
import { crossSigned, nextKey, nextRoot, operator, operatorGrant, revoked } from '../support/pure-fixtures.ts'

const { csr, grant, leaf, key } = worker

pure(
  'parsing',
  ({ identity }) => {
    const parsed = [
      identity.parseCsr(csr.der),
      identity.parseCertificate(leaf.der),
      identity.parseCertificateChain(Buffer.from(identity.formatCertificateChain([leaf]))),
      identity.parseTrustBundle(Buffer.from(root.pem)),
    ]
    identity.pemInFile('certificate', leaf.der)
    identity.readNodeNames(leaf.dnsNames, identity.parseNodeSubject(leaf.subject))
    identity.parseOperatorSubject(operator.subject)
    identity.parseClusterId(clusterId)
    identity.parseNodeId(grant.nodeId)
    identity.parseZone('web')
    identity.encodeEcdsaSignature(new Uint8Array(64).fill(7))
    return parsed
  },
  { names: { 'pemInFile 0': 'literal' } },
)

pure('issuing', async ({ identity }) => {
  await identity.selfSignedRoot(rootKey, { ...ports, clusterId, trustDomain, commonName: 'shop' })
  await identity.openAuthority({ certificate: nextRoot.der, signer: nextKey, intermediates: [crossSigned] }, ports)
  await identity.verifyCsr((await identity.createCsr(key)).der, verifier)
  await identity.issueCertificate(ca, csr.der, grant, ports)
  await identity.localAuthority(ca, ports).issue(csr, grant, { now, signal })
  await identity.issueHostCertificate(ca, csr.der, { hosts: ['shop.test'], lifetimeMs: HOUR_MS }, ports)
  await identity.issueSvid(ca, csr, { spiffeId, commonName: 'web', lifetimeMs: HOUR_MS }, ports)
  await identity.issueOperatorCertificate(ca, csr, operatorGrant, ports)
  await identity.issueIntermediate(ca, csr, { manager: manager.leaf, zones: [grant.zone], trustDomain }, ports)
  await identity.crossSignRoot({ ...ports, root: nextRoot, issuer: root, signer: rootKey, serial: random.bytes(20) })
  identity.longestLifetimeMs(ca, identity.systemPorts.now())
  return [identity.localAuthority(ca, ports).intermediates, ...ca.intermediates]
})

pure(
  'an external CA',
  async ({ identity }) => {
    const vouchers = { roots: [root], intermediates: [], verifier }
    const urls = [identity.parseCfsslUrl(URL_1)]
    const answering = (answer: typeof leaf) =>
      identity.openExternalAuthority({
        roots: [root],
        intermediates: [],
        verifier,
        urls,
        http: { post: async () => goodAnswer(answer) },
      })
    await answering(leaf).issue(csr, grant, { now, signal })
    await answering(leaf).dryRun(key, grant, { now, signal })
    await answering(operator).issueOperator(csr, operatorGrant, { now, signal })
    await answering(crossSigned).crossSign(nextRoot, nextKey, { now, signal })
    await answering(leaf).revoke(revoked, { signal })
    await identity.verifyIssued(identity.decodeCfsslAnswer(goodAnswer(leaf)), { ...vouchers, csr, grant, now })
    await identity.verifyCrossSigned(crossSigned, { ...vouchers, root: nextRoot, now })
    identity.encodeAuthenticatedRequest(identity.encodeCfsslRequest(csr, grant, { now }), leaf.signature)
    identity.encodeCrossSignRequest(nextRoot, csr.pem, { profile: 'root' })
  },
  { reused: { 'openExternalAuthority 0.roots, openExternalAuthority 0.intermediates': 'live' } },
)

pure('Web Crypto', async ({ identity }) => {
  const { subtle } = webcrypto
  const pair = await subtle.generateKey({ name: 'ECDSA', namedCurve: 'P-256' }, false, ['sign'])
  const publicKey = new Uint8Array(await subtle.exportKey('spki', pair.publicKey))
  for (const signer of [identity.webCryptoSigner({ ...pair, subtle, publicKey }), await identity.createWebKey()]) {
    const signature = await signer.sign(leaf.tbs)
    await identity.webVerifier.verify(
      { keyType: 'p256', publicKey: signer.publicKey },
      leaf.signatureAlgorithm,
      leaf.tbs,
      signature,
    )
  }
  identity.webDigest.sha256(leaf.tbs)
  identity.webRandom.bytes(16)
  identity.webClock.now()
})

entry('the timer of the web', async ({ identity }) => await identity.webClock.sleep(1, { signal }))

pure(
  'the x509 library',
  async ({ identity, canary }) => {
    const serial = new Uint8Array(20).fill(7)
    canary((await identity.createRoot({ now, serial, clusterId })).privateKey)
    const crl = await identity.createCrl(ca, [revoked], { number: 1, thisUpdate: now, nextUpdate: now + HOUR_MS })
    identity.toX509Crl(crl.pem)
    identity.toX509Certificate(leaf)
    identity.toPkcs10(csr)
    identity.defaultCrypto.randomUUID()
    identity.defaultCrypto.getRandomValues(new Uint8Array(16))
    return new Uint8Array(await identity.defaultCrypto.subtle.digest({ name: 'SHA-256' }, leaf.der))
  },
  {
    names: { '*.digest 0': 'literal' },
    reused: { '*.getRandomValues 0': 'live' },
    logged: { 'createRoot result.privateKey': 'asked' },
  },
)

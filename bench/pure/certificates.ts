import 'reflect-metadata'
import { ok } from 'node:assert/strict'
import { generateKeyPairSync, KeyObject, randomBytes, sign, verify, X509Certificate } from 'node:crypto'
import * as x509 from '@peculiar/x509'
import {
  type Authority,
  type Certificate,
  type Csr,
  createCsr,
  issueCertificate,
  openAuthority,
  parseCertificate,
  parseCsr,
  selfSignedRoot,
  verifyPeer,
} from 'leastwise/identity'
import { createNodeKey, systemPorts } from 'leastwise/identity/node'
import type { Effort } from '../harness.ts'
import {
  CLUSTER,
  createRoot,
  HOUR_MS,
  NATIVE,
  NODE,
  NOW,
  P256,
  REQUESTS,
  ROLE,
  turns,
  WORKER,
} from '../identity/fixture.ts'
import type { Area } from '../row.ts'
import { compare, FLOOR } from './compare.ts'

const LIBRARY = '@peculiar/x509'
/** About the size of a certificate's signed part. */
const BODY = randomBytes(420)

const createPair = (): Readonly<Record<'privateKey' | 'publicKey', KeyObject>> =>
  generateKeyPairSync('ec', { namedCurve: 'P-256' })

/** The library issues the same certificate as we do. It makes its constant extensions only once. */
async function libraryIssuer(): Promise<(pem: string) => Promise<string>> {
  const { root, keys } = await createRoot(NATIVE)
  const constant = [
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature | x509.KeyUsageFlags.keyEncipherment, true),
    new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]),
    new x509.BasicConstraintsExtension(false, undefined, true),
    await x509.AuthorityKeyIdentifierExtension.create(keys.publicKey, false, NATIVE),
  ]
  return async (pem) => {
    const request = new x509.Pkcs10CertificateRequest(pem)
    ok(await request.verify(NATIVE))
    const fields = {
      subject: `CN=${NODE}, OU=${ROLE}, O=${CLUSTER}`,
      issuer: root.subject,
      notBefore: new Date(NOW - HOUR_MS),
      notAfter: new Date(NOW + WORKER.lifetimeMs),
      publicKey: request.publicKey,
      signingKey: keys.privateKey,
      signingAlgorithm: P256,
      extensions: [
        ...constant,
        await x509.SubjectKeyIdentifierExtension.create(request.publicKey, false, NATIVE),
        new x509.SubjectAlternativeNameExtension([ROLE, NODE].map((value) => ({ type: 'dns' as const, value }))),
      ],
    }
    return (await x509.X509CertificateGenerator.create(fields, NATIVE)).toString('pem')
  }
}

/** From PEM to PEM, with the proof of possession. */
async function* issuing(ca: Authority, requests: readonly Csr[], effort: Effort): ReturnType<Area> {
  const [next, issue, { privateKey }] = [turns(requests), await libraryIssuer(), createPair()]
  const floor = async (): Promise<void> => {
    const { keyBits, tbs, signature } = next()
    // A raw point is the fastest form in which Node imports a key.
    const key = await NATIVE.subtle.importKey('raw', new Uint8Array(keyBits), P256, true, ['verify'])
    ok(verify('sha256', tbs, KeyObject.from(key), signature))
    sign('sha256', BODY, privateKey)
  }
  yield* compare(
    'issue or renew',
    async () => (await issueCertificate(ca, parseCsr(next().pem), WORKER, systemPorts)).pem,
    [
      { name: LIBRARY, call: async () => await issue(next().pem), atMost: 0.083 },
      { name: FLOOR, call: floor, atMost: 1.54 },
    ],
    effort,
  )
}

/** From PEM. The other sides check no profile, role or cluster. */
function verifying(root: Certificate, leaves: readonly string[], effort: Effort): ReturnType<Area> {
  const [next, pair] = [turns(leaves), createPair()]
  const trust = { ...systemPorts, clusterId: WORKER.clusterId, roots: [root] }
  const [nodeRoot, { publicKey }] = [new X509Certificate(root.pem), new x509.X509Certificate(root.pem)]
  const signature = sign('sha256', BODY, pair.privateKey)
  const byNode = (): void => {
    const leaf = new X509Certificate(next())
    ok(leaf.checkIssued(nodeRoot) && leaf.verify(nodeRoot.publicKey) && Date.parse(leaf.validTo) > NOW)
  }
  const byLibrary = async (): Promise<void> => ok(await new x509.X509Certificate(next()).verify({ publicKey }, NATIVE))
  return compare(
    'verify a peer',
    async () => await verifyPeer([parseCertificate(next())], trust),
    [
      { name: LIBRARY, call: byLibrary, atMost: 1 },
      { name: "Node's X509Certificate", call: byNode },
      { name: FLOOR, call: () => ok(verify('sha256', BODY, pair.publicKey, signature)) },
    ],
    effort,
  )
}

export const certificates: Area = async function* (effort) {
  yield* compare(
    'bootstrap a CA',
    async () => (await selfSignedRoot(createNodeKey(), systemPorts)).pem,
    [
      { name: LIBRARY, call: async () => (await createRoot(NATIVE)).root.toString('pem'), atMost: 1 },
      { name: FLOOR, call: () => sign('sha256', BODY, createPair().privateKey) },
    ],
    effort,
  )
  const signer = createNodeKey()
  const ca = await openAuthority({ certificate: await selfSignedRoot(signer, systemPorts), signer }, systemPorts)
  const requests = await Promise.all(Array.from({ length: REQUESTS }, async () => await createCsr(createNodeKey())))
  yield* issuing(ca, requests, effort)
  const leaves = await Promise.all(
    requests.map(async (csr) => (await issueCertificate(ca, csr, WORKER, systemPorts)).pem),
  )
  yield* verifying(ca.certificate, leaves, effort)
}

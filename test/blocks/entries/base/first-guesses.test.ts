import { generateKeyPairSync, X509Certificate } from 'node:crypto'
import * as identity from 'leastwise/identity'
import * as node from 'leastwise/identity/node'
import { openEnvelope } from 'leastwise/raftlog'
import { nodeCipherSuite } from 'leastwise/raftlog/node'
import * as secrets from 'leastwise/secrets'
import { chooseTmpfs } from 'leastwise/secrets/node'
import * as tokens from 'leastwise/tokens'
import { expect, it } from 'vitest'

const ports = node.systemPorts
const signer = node.createNodeKey()
const key = node.exportPrivateKey(signer, 'pem')
const certificate = await identity.selfSignedRoot(signer, ports)
const { pem } = certificate
const ca = await identity.openAuthority({ certificate, signer }, ports)
const csr = await identity.createCsr(signer)
const clusterId = tokens.createId(ports.random)
const grant = { clusterId, nodeId: clusterId, role: 'worker', lifetimeMs: 3_600_000 }
const cluster = { ...ports, clusterId, roots: [certificate], trustBundle: pem }
const plan = secrets.planDelivery('web', [{ secretId: 'db', target: 'password' }], null)
const { initial } = tokens.tokenRegistry
const keys = { load: () => null, save: () => undefined }
const log = { clusterId, logId: 'log' }
const explicitCurve = generateKeyPairSync('ec', { namedCurve: 'P-256', paramEncoding: 'explicit' }).privateKey

const GUESSES: readonly (readonly [string, string, (...given: never[]) => unknown, ...unknown[]])[] = [
  ['a key file as the signer of a CA', 'openSigner', identity.openAuthority, { certificate, signer: key }, ports],
  ['a CA with cert', 'it has certificate', identity.openAuthority, { cert: pem, signer }, ports],
  ['a CA without ports', 'systemPorts', identity.openAuthority, { certificate, signer }],
  ['a key file for a root', 'openSigner', identity.selfSignedRoot, key, ports],
  ['a root without ports', 'systemPorts', identity.selfSignedRoot, signer],
  ['a key file for a CSR', 'openSigner', identity.createCsr, key],
  ['all ports as the verifier', 'systemVerifier', identity.verifyCsr, csr, ports],
  ['issuing with only a clock', 'systemPorts', identity.issueCertificate, ca, csr, grant, { now: Date.now }],
  ['a name as an id', 'createId', identity.issueCertificate, ca, csr, { ...grant, nodeId: 'web' }, ports],
  ['issuing without a CSR', 'parseCsr', identity.issueCertificate, ca, undefined, grant, ports],
  [
    'a host certificate without ports',
    'systemPorts',
    identity.issueHostCertificate,
    ca,
    csr,
    { hosts: ['db.example'], lifetimeMs: 3_600_000 },
  ],
  ['one certificate as a chain', 'parseCertificateChain', identity.verifyPeer, certificate, cluster],
  ['PEM in a list as a chain', 'parseCertificate', identity.verifyPeer, [pem], cluster],
  ['a check without ports', 'systemPorts', identity.verifyPeer, [certificate], { clusterId }],
  ['a check without roots', 'parseTrustBundle', identity.verifyPeer, [certificate], { ...ports, clusterId }],
  ['a check without a cluster', 'clusterId', identity.verifyPeer, [certificate], { ...ports, roots: [] }],
  ['bytes as a root', 'parseCertificate', identity.verifyPeer, [certificate], { ...cluster, roots: [certificate.der] }],
  ['PEM for a renewal', 'parseCertificate', identity.renewalDelay, pem, Date.now, 0.5],
  ['PEM in a chain to format', 'parseCertificate', identity.formatCertificateChain, [pem]],
  ['a request as a socket', 'request.socket', node.peerOf, { socket: {} }, cluster],
  ['the option names of node:tls', 'privateKey', node.serverContextOptions, { key, cert: pem, ca: pem }],
  ['a path as the trust bundle', 'the content of its PEM file', node.anonymousContextOptions, 'ca.crt'],
  ['TLS without a chain', 'certificateChain', node.serverContextOptions, { privateKey: key, trustBundle: pem }],
  ['an id without randomness', 'systemRandom', tokens.createId],
  ['minting without a state', 'tokenRegistry.initial', tokens.mintJoinToken, tokens.tokenRegistry, {}, cluster],
  ['redeeming without a state', 'tokenRegistry.initial', tokens.redeemJoinToken, [], '', cluster],
  ['a bundle without a digest', 'systemDigest', tokens.verifyTrustBundle, { trustDigest: new Uint8Array(32) }, pem],
  ['an unset variable as a token', 'a string or bytes', tokens.parseJoinToken, undefined],
  ['a plan without a user', 'null', secrets.planDelivery, 'web', []],
  ['a name as a reference', 'secretId', secrets.planDelivery, 'web', ['db'], null],
  ['a path as a mount', 'chooseTmpfs', secrets.deliver, '/dev/shm', plan],
  ['an id as a plan', 'planDelivery', secrets.deliver, secrets.memoryMount(), 'web'],
  ['a hold as a reader', 'hold.reader', secrets.deliver, secrets.memoryMount(), plan, secrets.createHold()],
  ['assignments as a set', 'completeSet', secrets.createHold().apply, { secrets: [], tasks: [] }],
  ['a tmpfs without options', 'the options must be an object', chooseTmpfs],
  ['a key file as a key type', 'openSigner', node.createNodeKey, key],
  [
    'a key with explicit curve parameters',
    'named curve',
    identity.selfSignedRoot,
    node.openSigner(explicitCurve),
    ports,
  ],
  ['ports for a renewal', '(certificate, Date.now(), Math.random())', identity.renewalDelay, certificate, ports],
  ["Node's certificate for a renewal", 'parseCertificate', identity.renewalDelay, new X509Certificate(pem), 0, 0.5],
  ['minting with the role first', '(registry, { role }, options)', tokens.mintJoinToken, { role: 'worker' }, ports],
  ['minting without ports', 'systemPorts', tokens.mintJoinToken, initial, { role: 'worker' }],
  ['minting without a root', 'trustBundle: root.pem', tokens.mintJoinToken, initial, { role: 'worker' }, ports],
  ['a path as the root of a token', 'root.pem', tokens.mintJoinToken, initial, {}, { ...ports, trustBundle: 'ca.crt' }],
  ['redeeming with the token first', '(registry, token, options)', tokens.redeemJoinToken, 'token', initial],
  ['a path as the keys of an envelope', 'fileKeyStore', openEnvelope, { ...log, keys: 'keys' }],
  ['an envelope without a suite', 'nodeCipherSuite', openEnvelope, { ...log, keys }],
  ['an envelope without randomness', 'systemRandom', openEnvelope, { ...log, keys, suite: nodeCipherSuite }],
  ['one object for a plan', '(taskId, references, consumer)', secrets.planDelivery, { taskId: 'web' }],
  ['the files of a block as references', '[{ secretId, target }]', secrets.planDelivery, 'web', { a: 'db' }, null],
  ['a delivery with the plan first', '(mount, plan, reader)', secrets.deliver, plan, '/dev/shm'],
]

for (const [guess, remedy, call, ...given] of GUESSES)
  it(`the error for ${guess} says "${remedy}"`, async () => {
    await expect(async () => await call(...(given as never[]))).rejects.toThrow(remedy)
  })

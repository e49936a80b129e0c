// A call for each public argument that takes the content of a PEM file. Each returns what it has read.

import { createPublicKey } from 'node:crypto'
import { once } from 'node:events'
import { connect, type TLSSocket } from 'node:tls'
import * as pure from 'leastwise/identity'
import * as inNode from 'leastwise/identity/node'
import { createIssuePool, hotTls, httpsPost, operatorServerOptions } from 'leastwise/identity/node/parts'
import { pemInFile } from 'leastwise/identity/parts'
import { toX509Certificate, toX509Crl } from 'leastwise/identity/x509'
import { etcdClient } from 'leastwise/stores'
import { mintJoinToken, parseJoinToken, redeemJoinToken, tokenRegistry, verifyTrustBundle } from 'leastwise/tokens'
import { openJoinTokens } from 'leastwise/tokens/node'
import { readIntermediates } from '../../../blocks/server/src/ca/roots/prepare-root.ts'
import { openImageKey } from '../../../blocks/trust/src/node/images/image-key.ts'
import { readPublicKey } from '../../../blocks/trust/src/node/publications/signing-keys.ts'
import {
  authority,
  csr,
  grant,
  identity,
  key,
  leaf,
  node,
  otherRoot,
  port,
  root,
  rootKey,
  server,
  url,
} from './tls-server.ts'

export interface PemReader {
  /** Results of `pemParameters` that this reader stands for. */
  readonly covers: readonly string[]
  /** `mess` changes the form of a file. Its result may be bytes, unless `isTextOnly` is set. */
  readonly read: (mess: (pem: string) => string) => unknown
  readonly isTextOnly?: true
}

const { systemPorts: ports, memoryStore } = inNode
const { clusterRegistry } = pure
const { clusterId } = grant
const { trustBundle: roots } = identity
const rootKeyPem = inNode.exportPrivateKey(rootKey, 'pem')
const publicKeyPem = createPublicKey(identity.privateKey).export({ format: 'pem', type: 'spki' })
const signal = new AbortController().signal

const keyIn = (chain: string): Uint8Array | undefined => pure.parseCertificateChain(chain)[0]?.publicKey
const fieldsOf = (call: string, fields: readonly string[]): string[] => fields.map((field) => `${call}.${field}`)
const IDENTITY_FIELDS = Object.keys(identity)
const messyIdentity = (mess: (pem: string) => string): typeof identity => ({
  privateKey: mess(identity.privateKey),
  certificateChain: mess(identity.certificateChain),
  trustBundle: mess(roots),
})
const contextIn = ({ key: tlsKey, cert, ca }: Partial<Record<'ca' | 'cert' | 'key', unknown>>) => [
  String(tlsKey),
  cert,
  ca,
]

const commit = (before: pure.Cluster, command: pure.ClusterCommand): pure.Cluster =>
  clusterRegistry.decide(before, command).reduce(clusterRegistry.evolve, before)
const issueFirstRoot = async (file: string) =>
  await pure.issueRoot(clusterRegistry.initial, rootKey, { ...ports, clusterId, root: file, unrecordedUntil: 0 })
const founded = commit(clusterRegistry.initial, await issueFirstRoot(root.pem))
const cluster = commit(founded, await pure.issueNodeCertificate(founded, rootKey, csr, node, ports))
const { root: nextRoot } = await pure.issueRoot(cluster, [rootKey, key], ports)
const issueService = async (file: string) =>
  await pure.issueServiceCertificate(cluster, rootKey, file, { service: 'web', nodeId: node.nodeId }, ports)
const service = await issueService(csr.pem)
const evictionList = await pure.issueEvictionList(cluster, rootKey, ports)
const crl = await pure.issueCrl(cluster, rootKey, ports)
const minted = mintJoinToken(tokenRegistry.initial, { role: 'worker' }, { ...ports, trustBundle: roots })
const registry = minted.events.reduce(tokenRegistry.evolve, tokenRegistry.initial)

const client = { key: identity.privateKey, cert: leaf.pem, ca: root.pem }
connect({ ...client, host: '127.0.0.1', port, ALPNProtocols: ['h2'] })
  .on('error', () => undefined)
  .resume()
const [socketOfNode] = (await once(server, 'secureConnection')) as [TLSSocket]

const PARSERS: readonly PemReader[] = [
  { covers: ['parseCertificate: input'], read: (mess) => pure.parseCertificate(mess(leaf.pem)).pem },
  {
    covers: ['parseCertificateChain: pem'],
    read: (mess) => pure.formatCertificateChain(pure.parseCertificateChain(mess(leaf.pem + root.pem))),
  },
  { covers: ['parseTrustBundle: pem'], read: (mess) => pure.parseTrustBundle(mess(roots)).pem },
  { covers: ['parseCsr: input'], read: (mess) => pure.parseCsr(mess(csr.pem)).pem },
  { covers: ['pemInFile: file'], read: (mess) => pemInFile('root certificate', mess(roots)) },
  { covers: ['openSigner: key'], read: (mess) => inNode.openSigner(mess(rootKeyPem)).publicKey },
  {
    covers: ['toX509Certificate: certificate'],
    read: (mess) => toX509Certificate(mess(leaf.pem + root.pem)).toString(),
    isTextOnly: true,
  },
  { covers: ['toX509Crl: crl'], read: (mess) => toX509Crl(mess(crl)).toString(), isTextOnly: true },
  {
    covers: ['Publisher.delegate: keys.keys', 'Publisher.rotate: keys.keys'],
    read: (mess) => readPublicKey(mess(publicKeyPem)).id,
    isTextOnly: true,
  },
  {
    covers: ['Publisher.setPolicy: policy.rules.signers', 'keepSignatures: options.signers'],
    read: (mess) =>
      [publicKeyPem, leaf.pem].map((pem) => openImageKey(mess(pem), Date.now())?.key.export({ format: 'jwk' })),
    isTextOnly: true,
  },
]

const PURE_CALLS: readonly PemReader[] = [
  {
    covers: fieldsOf('openAuthority: parts', ['certificate', 'intermediates']),
    read: async (mess) => {
      const parts = { certificate: mess(nextRoot.certificate), intermediates: mess(nextRoot.crossSigned) }
      const { certificate, intermediates } = await pure.openAuthority({ ...parts, signer: key }, ports)
      return pure.formatCertificateChain([certificate, ...intermediates])
    },
  },
  { covers: ['verifyCsr: csr'], read: async (mess) => await pure.verifyCsr(mess(csr.pem), ports.verifier) },
  {
    covers: ['issueCertificate: csr'],
    read: async (mess) => (await pure.issueCertificate(authority, mess(csr.pem), grant, ports)).publicKey,
  },
  {
    covers: ['issueRoot: options.root'],
    read: async (mess) => (await issueFirstRoot(mess(root.pem))).root.certificate,
  },
  {
    covers: ['issueNodeCertificate: csr'],
    read: async (mess) => keyIn((await pure.issueNodeCertificate(founded, rootKey, mess(csr.pem), node, ports)).chain),
  },
  { covers: ['issueServiceCertificate: csr'], read: async (mess) => keyIn((await issueService(mess(csr.pem))).chain) },
  {
    covers: ['verifyPeer: chain', 'verifyPeer: trust.roots'],
    read: async (mess) => await pure.verifyPeer(mess(leaf.pem), { ...ports, clusterId, roots: mess(roots) }),
    isTextOnly: true,
  },
  {
    covers: ['peerOf: options.roots'],
    read: (mess) => inNode.peerOf(socketOfNode, { ...ports, clusterId, roots: mess(roots) })?.nodeId,
    isTextOnly: true,
  },
  {
    covers: ['verifyEvictionList: options.roots'],
    read: async (mess) => await pure.verifyEvictionList(evictionList, { ...ports, clusterId, roots: mess(roots) }),
    isTextOnly: true,
  },
  {
    covers: ['verifyService: chain', 'verifyService: options.serviceRoots'],
    read: async (mess) =>
      await pure.verifyService(mess(service.chain), {
        ...ports,
        clusterId,
        evictions: cluster.trust.evictions,
        service: 'web',
        serviceRoots: mess(otherRoot.pem + service.serviceRoots),
      }),
    isTextOnly: true,
  },
  {
    covers: ['mintJoinToken: options.trustBundle'],
    read: (mess) =>
      parseJoinToken(mintJoinToken(registry, { role: 'worker' }, { ...ports, trustBundle: mess(roots) }).token)
        .trustDigest,
  },
  {
    covers: ['redeemJoinToken: options.trustBundle'],
    read: (mess) => redeemJoinToken(registry, minted.token, { ...ports, csr, trustBundle: mess(roots) }).role,
  },
  {
    covers: ['verifyTrustBundle: bundle'],
    read: (mess) => verifyTrustBundle(parseJoinToken(minted.token), mess(roots), ports.digest),
  },
]

const TLS_CALLS: readonly PemReader[] = [
  {
    covers: fieldsOf('clientContextOptions: identity', IDENTITY_FIELDS),
    read: (mess) => contextIn(inNode.clientContextOptions(messyIdentity(mess))),
  },
  {
    covers: fieldsOf('serverContextOptions: identity', IDENTITY_FIELDS),
    read: (mess) => contextIn(inNode.serverContextOptions(messyIdentity(mess))),
  },
  { covers: ['anonymousContextOptions: trustBundle'], read: (mess) => inNode.anonymousContextOptions(mess(roots)).ca },
  {
    covers: fieldsOf('operatorServerOptions: identity', ['certificateChain', 'trustBundle']),
    read: (mess) =>
      contextIn(operatorServerOptions({ ...messyIdentity(mess), privateKey: inNode.exportPrivateKey(key) })),
  },
  {
    covers: ['hotTls', 'HotTls.update', 'OwnedHotTls.update'].flatMap((call) =>
      fieldsOf(`${call}: identity`, ['certificateChain', 'trustBundle']),
    ),
    read: (mess) => {
      const files = { ...messyIdentity(mess), privateKey: inNode.exportPrivateKey(key) }
      const hot = hotTls(files)
      const first = contextIn(hot.serverOptions())
      hot.update(files)
      return [first, contextIn(hot.serverOptions())]
    },
  },
  {
    covers: fieldsOf('etcdClient: options.tls', IDENTITY_FIELDS),
    read: async (mess) => {
      await using etcd = etcdClient({ endpoints: [url], tls: messyIdentity(mess), callTimeoutMs: 30_000 })
      return await etcd.range({ key: 'a' }, { signal })
    },
  },
  {
    // `openCa` hands these options to `httpsPost`.
    covers: [
      'httpsPost: options.serverRoots',
      ...fieldsOf('openCa: options.external', ['serverRoots', 'client.certificateChain']),
    ],
    read: async (mess) => {
      const own = { certificateChain: mess(leaf.pem), privateKey: inNode.exportPrivateKey(key) }
      const { post } = httpsPost({ serverRoots: mess(roots), identity: () => own })
      return await post({ url, body: Uint8Array.of(), deadlineMs: 30_000, maxAnswerBytes: 100, signal })
    },
  },
]

const openOwnCa = async (mess: (pem: string) => string) =>
  await inNode.openCa({ store: memoryStore(), root: mess(root.pem), key: mess(rootKeyPem) })

const BLOCKS: readonly PemReader[] = [
  {
    covers: [
      ...fieldsOf('openCa: options', ['root', 'key']),
      ...['Ca.sign', 'Ca.renew', 'OpenCa.sign', 'OpenCa.renew', 'OpenCa.signHost'].map((call) => `${call}: csr`),
    ],
    read: async (mess) => {
      await using ca = await openOwnCa(mess)
      const chains = [
        await ca.sign(mess(csr.pem), node),
        await ca.renew(mess(csr.pem), () => node),
        await ca.signHost(mess(csr.pem), { hosts: ['app.example'] }),
      ]
      return [ca.trustBundle, chains.map(keyIn)]
    },
  },
  {
    covers: ['Ca', 'OpenCa'].flatMap((type) => fieldsOf(`${type}.rotateRoot: options`, ['root', 'key'])),
    read: async (mess) => {
      await using ca = await inNode.openCa({ store: memoryStore() })
      await ca.rotateRoot({ root: mess(root.pem), key: mess(rootKeyPem) })
      return (ca.nextRoot ?? ca.trustBundle) === root.pem
    },
  },
  {
    covers: ['openCa: options.external.intermediates'],
    read: (mess) => pure.formatCertificateChain(readIntermediates(mess(nextRoot.crossSigned + root.pem))),
  },
  {
    covers: ['openJoinTokens: options.trustBundle', 'JoinTokens.redeem: options.csr'],
    read: async (mess) => {
      await using tokens = await openJoinTokens({ store: memoryStore(), trustBundle: mess(roots) })
      const { token } = await tokens.create({ role: 'worker' })
      const redeem = async () => await tokens.redeem(token, { csr: mess(csr.pem) })
      const isRepeatKnown = (await redeem()).nodeId === (await redeem()).nodeId
      return [parseJoinToken(token).trustDigest, isRepeatKnown]
    },
  },
  {
    covers: ['openIdentity: givenOptions.trustBundle'],
    read: async (mess) => {
      await using ca = await openOwnCa((pem) => pem)
      const join = async (request: string) => await ca.sign(request, node)
      await using joined = await inNode.openIdentity({
        store: memoryStore(),
        trustBundle: mess(roots),
        join,
        renew: join,
      })
      return joined.trustBundle
    },
  },
  {
    covers: ['IssuePool.issue: requests.csr'],
    read: async (mess) => {
      await using pool = createIssuePool(authority, { workers: 0, random: ports.random })
      const requests = [{ csr: mess(csr.pem), grant: grant as pure.Grant }]
      const [result] = await pool.issue(requests, { now: Date.now(), signal })
      return result?.error ?? result?.certificate.publicKey
    },
  },
]

export const PEM_READERS: readonly PemReader[] = [...PARSERS, ...PURE_CALLS, ...TLS_CALLS, ...BLOCKS]

// Builds the options of Node's TLS for the three kinds of party: a node's server, a node's client, and a client that
// has no certificate yet. All of them trust only the roots of the cluster.

import { constants } from 'node:crypto'
import { type ConnectionOptions, createSecureContext, type SecureContextOptions, type TlsOptions } from 'node:tls'
import { checkArgument, readField, STRING } from '@leastwise/base'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { isKnownEvictions } from '@leastwise/identity/eviction/known-evictions.ts'
import { readKey } from '@leastwise/identity/node/given-key.ts'
import { ALPN_PROTOCOLS } from '../connections/tls-rules.ts'
import { type GivenManagerTrust, type ManagerTrust, managerCheck, readManagerTrust } from '../peers/manager-check.ts'
import { type CertificatesInput, checkHasCertificate, pemForTls, type TlsIdentityInput } from './given-identity.ts'
import { hiddenKey } from './hidden-key.ts'
import { poolFor } from './pool-key.ts'

/** The key and the certificate chain that a node presents in TLS, and the roots that it trusts. */
export interface TlsIdentity {
  /** The private key in PKCS #8 DER. */
  readonly privateKey: Uint8Array
  /** The certificate chain in PEM, leaf first. */
  readonly certificateChain: string
  /** The trusted roots in PEM. */
  readonly trustBundle: string
}

/**
 * The server name that a TLS client expects. As in Docker Swarm, a manager is `swarm-ca` for a client without a
 * certificate, and `swarm-manager` otherwise. `swarm-worker` means any worker, and `swarm-node` means a node of either
 * role.
 */
export type ManagerServerName = 'swarm-ca' | 'swarm-manager' | 'swarm-node' | 'swarm-worker'

/**
 * All cipher suites of TLS 1.3, followed by those of TLS 1.2 that have forward secrecy and authenticated encryption.
 */
const CIPHERS = [
  'TLS_AES_256_GCM_SHA384',
  'TLS_CHACHA20_POLY1305_SHA256',
  'TLS_AES_128_GCM_SHA256',
  'ECDHE-ECDSA-AES256-GCM-SHA384',
  'ECDHE-ECDSA-CHACHA20-POLY1305',
  'ECDHE-ECDSA-AES128-GCM-SHA256',
  'ECDHE-RSA-AES256-GCM-SHA384',
  'ECDHE-RSA-CHACHA20-POLY1305',
  'ECDHE-RSA-AES128-GCM-SHA256',
].join(':')

// Session tickets are off, so each peer proves its key and presents its chain on every connection. An eviction then
// needs no change of ticket keys. The chain, which a ticket does not store, is also always available for verification.
const SECURE_OPTIONS = constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION

/**
 * How long each IP address of a host name is tried before the next one, in milliseconds. With Node's default of 250 ms,
 * the attempts to reach a distant manager time out.
 */
const ATTEMPT_TIMEOUT_MS = 2000

/**
 * Connection options that try each IP address of a host name for 2 seconds. Node's default of 250 ms is too short for a
 * distant server.
 */
export const patientConnect: { readonly autoSelectFamilyAttemptTimeout: number } = {
  autoSelectFamilyAttemptTimeout: ATTEMPT_TIMEOUT_MS,
}

/**
 * Node does not check the server of a resumed session, and in TLS 1.3 a client takes tickets in spite of
 * `SSL_OP_NO_TICKET`. An agent and `undici` read the first option. The second overrides the session of a shared agent.
 */
const NO_RESUMPTION = { maxCachedSessions: 0, session: undefined } as const

const PROTOCOLS = { minVersion: 'TLSv1.2', ciphers: CIPHERS, secureOptions: SECURE_OPTIONS } as const

/** The application protocol of a TLS connection: HTTP/2 or HTTP/1.1. */
export type AlpnProtocol = 'h2' | 'http/1.1'

/** By default, only HTTP/2 is offered. */
const DEFAULT_PROTOCOLS: readonly AlpnProtocol[] = ['h2']

/** A client offers both protocols, so that its options fit `node:http2` and `node:https`. The server chooses one. */
const CLIENT_PROTOCOLS: readonly AlpnProtocol[] = ['h2', 'http/1.1']

/**
 * Converts an identity to the options of a TLS context, for example for {@link Server.setSecureContext}.
 *
 * @throws {@link IdentityError} `PRIVATE_KEY_MALFORMED`, or `TLS_IDENTITY_INVALID` if TLS refuses the identity or the
 *   chain is for another key.
 */
export function secureContextOptions(identity: TlsIdentityInput): SecureContextOptions {
  return contextOf(identity)
}

function contextOf({
  privateKey,
  certificateChain,
  trustBundle,
}: TlsIdentityInput): SecureContextOptions & { readonly cert: string; readonly ca: string } {
  const keyPem = readKey(privateKey, 'privateKey').export({ format: 'pem', type: 'pkcs8' })
  const options = {
    ...PROTOCOLS,
    honorCipherOrder: true,
    key: hiddenKey(keyPem),
    cert: pemForTls(certificateChain),
    ca: rootsForTls(trustBundle),
  }
  try {
    createSecureContext(options)
  } catch {
    // The error has no cause, because the original error may quote the key or the certificates.
    throw new IdentityError(
      'TLS_IDENTITY_INVALID',
      'key, chain and trust bundle do not match; pass those of one saved identity',
    )
  }
  checkHasCertificate('certificateChain', options.cert)
  return options
}

/**
 * Returns the options of a node's TLS or HTTP/2 server.
 *
 * The server requests a client certificate, but also accepts connections without a valid one, because a joining node
 * has none yet. So call {@link peerOf} to verify the client, and destroy the connection if that throws.
 *
 * The options offer only HTTP/2. For `node:https`, add `ALPNProtocols: ['http/1.1']`.
 *
 * @throws {@link IdentityError} `PRIVATE_KEY_MALFORMED`, or `TLS_IDENTITY_INVALID` if TLS refuses the identity or the
 *   chain is for another key.
 *
 * @example
 * ```ts
 * import { createServer } from 'node:https'
 * import { createCsr, issueCertificate, openAuthority, selfSignedRoot } from 'leastwise/identity'
 * import { createNodeKey, serverContextOptions, systemPorts } from 'leastwise/identity/node'
 *
 * const signer = createNodeKey()
 * const privateKey = createNodeKey()
 * const root = await selfSignedRoot(signer, systemPorts)
 * const ca = await openAuthority({ certificate: root, signer }, systemPorts)
 * const grant = { clusterId: 'vfgkpn7tce3c9wfgy2q6c6l99', nodeId: 'zzgzrbtkkntr2qw5vkdr57omt', lifetimeMs: 3_600_000 }
 * const { pem } = await issueCertificate(ca, await createCsr(privateKey), { ...grant, role: 'manager' }, systemPorts)
 * const identity = { privateKey, certificateChain: pem, trustBundle: root.pem }
 *
 * const server = createServer({ ...serverContextOptions(identity), ALPNProtocols: ['http/1.1'] })
 * server.setSecureContext(serverContextOptions(identity)) // after each renewal
 * ```
 */
export function serverContextOptions(identity: TlsIdentityInput): TlsOptions {
  return { ...secureContextOptions(identity), ...serverChecks() }
}

/**
 * Returns the options of a node's TLS or HTTP/2 client. The server must present a certificate for `servername` that
 * chains to the trust bundle. In addition, this package verifies that the server belongs to the client's cluster, and
 * has the role that `servername` stands for. Otherwise the connection fails with an error of {@link verifyPeer}.
 *
 * With `trust`, you can also require a `role`, a `zone` or a `nodeId`, refuse `evictions`, and add your own `authorize`.
 * With `cluster.trust`, the server must chain to its `roots`.
 *
 * These checks run in each handshake, and no session is resumed. An open connection outlasts an eviction.
 *
 * - **Pass the whole result on.** A copy of single fields may share a connection that other options have checked.
 * - **Add no `session`.** If the server resumes it, the connection skips these checks, or fails.
 * - **Put your own check into `authorize`.** Your `checkServerIdentity` would replace ours, and an agent with these
 *   options ignores that of a request.
 * - **If you make the options for each request,** pass the same `authorize` each time, because each new function needs
 *   a new connection. Node keeps a connection only if the options are those of an agent.
 *
 * @param servername - The default is `swarm-manager`, or `swarm-worker` if `trust` has that role.
 * @throws {@link IdentityError} `PRIVATE_KEY_MALFORMED`, or `TLS_IDENTITY_INVALID` if TLS refuses the identity or the
 *   chain is for another key.
 * @throws TypeError for a trust bundle or a chain without a certificate, and for a check that is `undefined`.
 *
 * @example
 * ```ts
 * import { Agent } from 'node:https'
 * import { createCsr, issueCertificate, openAuthority, selfSignedRoot } from 'leastwise/identity'
 * import { clientContextOptions, createNodeKey, systemPorts } from 'leastwise/identity/node'
 *
 * const signer = createNodeKey()
 * const privateKey = createNodeKey()
 * const root = await selfSignedRoot(signer, systemPorts)
 * const ca = await openAuthority({ certificate: root, signer }, systemPorts)
 * const grant = { clusterId: 'vfgkpn7tce3c9wfgy2q6c6l99', nodeId: 'zzgzrbtkkntr2qw5vkdr57omt', lifetimeMs: 3_600_000 }
 * const { pem } = await issueCertificate(ca, await createCsr(privateKey), { ...grant, role: 'worker' }, systemPorts)
 * const identity = { privateKey, certificateChain: pem, trustBundle: root.pem }
 *
 * const toManagers = new Agent(clientContextOptions(identity)) // Create a new one after each renewal.
 * assert.equal(toManagers.options.servername, 'swarm-manager')
 * ```
 */
export function clientContextOptions(
  identity: TlsIdentityInput,
  servername?: ManagerServerName,
  trust: GivenManagerTrust = {},
  protocols: readonly AlpnProtocol[] = CLIENT_PROTOCOLS,
): ConnectionOptions {
  const checks = readManagerTrust('clientContextOptions', trust)
  const context = contextOf(identity)
  // Otherwise a node would confirm a root that its connections do not trust.
  if (Object.hasOwn(trust, 'receipt') && context.ca !== trust.roots)
    throw new TypeError(
      'clientContextOptions: the identity has other roots than trust; give trust.roots as trustBundle',
    )
  const ca = rootsOfTrust(trust) ?? context.ca
  const checkServerIdentity = managerCheck({ trustBundle: ca, certificateChain: context.cert }, checks)
  const name = servername ?? defaultNameFor(checks, 'swarm-manager')
  return { ...context, ca, ...clientChecks(name, protocols), ...poolFor(checks), checkServerIdentity }
}

/** The roots in the trust of a pure host count. An identity from before a rotation may still have a dropped root. */
function rootsOfTrust(trust: GivenManagerTrust): string | null {
  const roots = readField(trust, 'roots')
  return typeof roots === 'string' && isKnownEvictions(readField(trust, 'evictions')) ? rootsForTls(roots) : null
}

/** No worker has the name of a manager, so that default would refuse each server that has the wanted role. */
const defaultNameFor = ({ role }: ManagerTrust, managerName: ManagerServerName): ManagerServerName =>
  role === 'worker' ? 'swarm-worker' : managerName

/**
 * Returns the options of a TLS client that has no certificate yet, such as a joining node.
 *
 * @param trustBundle - The roots in PEM, already verified against the join token's digest.
 * @param servername - The default is `swarm-ca`, or `swarm-worker` if `trust` has that role.
 * @param protocols - The default offers HTTP/2 and HTTP/1.1. Pass `['http/1.1']` for `node:https` if the server also
 *   speaks HTTP/2.
 *
 * @example
 * ```ts
 * import { Agent } from 'node:https'
 * import { selfSignedRoot } from 'leastwise/identity'
 * import { anonymousContextOptions, createNodeKey, systemPorts } from 'leastwise/identity/node'
 *
 * // A joining machine takes the bundle from verifyTrustBundle.
 * const { pem: trustBundle } = await selfSignedRoot(createNodeKey(), systemPorts)
 * const toManagers = new Agent(anonymousContextOptions(trustBundle))
 * assert.equal(toManagers.options.servername, 'swarm-ca')
 * ```
 */
export function anonymousContextOptions(
  trustBundle: CertificatesInput,
  servername?: ManagerServerName,
  trust: GivenManagerTrust = {},
  protocols: readonly AlpnProtocol[] = CLIENT_PROTOCOLS,
): ConnectionOptions {
  const checks = readManagerTrust('anonymousContextOptions', trust)
  const givenRoots = rootsForTls(trustBundle)
  const ca = rootsOfTrust(trust) ?? givenRoots
  const checkServerIdentity = managerCheck({ trustBundle: ca, certificateChain: null }, checks)
  const name = servername ?? defaultNameFor(checks, 'swarm-ca')
  return { ...PROTOCOLS, ca, ...clientChecks(name, protocols), ...poolFor(checks), checkServerIdentity }
}

/**
 * Returns the server options that do not depend on the identity. The server requests a client certificate, but does not
 * require one.
 */
export function serverChecks(protocols: readonly AlpnProtocol[] = DEFAULT_PROTOCOLS): TlsOptions {
  checkArgument('a TLS server', 'protocols', protocols, ALPN_PROTOCOLS)
  return { requestCert: true, rejectUnauthorized: false, ALPNProtocols: [...protocols] }
}

/**
 * Returns the client options that do not depend on the identity. The client requires a trusted certificate for
 * `servername`. {@link managerCheck} adds the check of the role and the cluster.
 */
export function clientChecks(
  servername: ManagerServerName = 'swarm-manager',
  protocols: readonly AlpnProtocol[] = DEFAULT_PROTOCOLS,
): ConnectionOptions {
  checkArgument('a TLS client', 'servername', servername, STRING)
  checkArgument('a TLS client', 'protocols', protocols, ALPN_PROTOCOLS)
  return { ...patientConnect, ...NO_RESUMPTION, servername, rejectUnauthorized: true, ALPNProtocols: [...protocols] }
}

function rootsForTls(trustBundle: CertificatesInput): string {
  // An empty list trusts no CA. Node would take an empty string for a missing option, and trust its bundled roots.
  if (Array.isArray(trustBundle) && trustBundle.length === 0) return '\n'
  const pem = pemForTls(trustBundle)
  checkHasCertificate('trustBundle', pem)
  return pem
}

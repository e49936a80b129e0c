// The certificates of services, and their root.
//
// The service root is a second self-signed certificate for the key of a cluster's root. A path needs matching names
// (RFC 5280 section 6.1.3), and this root has another name. So whoever trusts the cluster's root refuses each service,
// and whoever trusts the service root refuses each node and each host.

import { formatHex } from '@leastwise/base'
import type { Certificate } from '../certificate/certificate.ts'
import type { Csr } from '../certificate/csr.ts'
import { CLIENT_AUTH, SERVER_AUTH } from '../certificate/extensions.ts'
import { DNS_NAME, URI } from '../certificate/names/alt-names.ts'
import { COMMON_NAME, LOCALITY, nameOf, ORGANIZATIONAL_UNIT } from '../certificate/names/name.ts'
import type { ClusterId } from '../certificate/names/node-identity.ts'
import { parseTrustDomain } from '../certificate/names/spiffe-id.ts'
import { encodeText } from '../der/writer.ts'
import { IdentityError } from '../errors.ts'
import type { Authority } from '../issuing/authority.ts'
import type { IssueOptions } from '../issuing/issue-node.ts'
import { MAX_BACKDATE_MS, periodAround } from '../issuing/lifetime.ts'
import { KEY_ID_BYTES } from '../issuing/new-certificate.ts'
import { signRoot } from '../issuing/self-signed-root.ts'
import { signLeaf } from '../issuing/sign-leaf.ts'

// Specification: certificate of a service
// - subject: `L=ZONE, OU=NODE_ID, CN=SERVICE`. A node without a zone gets no `L`
// - alternative names: the URI `spiffe://CLUSTER_ID/service/SERVICE`, and the DNS name `SERVICE`
// - usages: those of an X509-SVID, for a TLS server and a TLS client
// - issuer: the service root, which has the key and the validity of the cluster's root, and the URI `spiffe://CLUSTER_ID`
// - key identifier of the service root: the first 20 bytes of the SHA-256 of its DER `SubjectPublicKeyInfo`, followed by
//   the text `services`
// - subject of the service root: `O=CLUSTER_ID, CN=Services HEX`, with the first 8 bytes of that identifier

/** A service, as its certificate names it. */
export interface ServicePeer {
  /** The name in the grant of its task. */
  readonly service: string
  /** The zone of its worker. It is absent if the worker has none. */
  readonly zone?: string
  /** The worker that runs it. */
  readonly nodeId: string
}

const KEY_ID_LABEL = 'services'
const NAME_BYTES = 8

/**
 * Signs the service root for the key of this authority. The name and the key identifier follow from that key, so a
 * second result is the same trust anchor. The identifier differs from that of the cluster's root, because wolfSSL keeps
 * only one root for each identifier.
 */
export async function signServiceRoot(
  { certificate: root, signer }: Authority,
  clusterId: ClusterId,
  { random, verifier, digest }: Omit<IssueOptions, 'now'>,
): Promise<Certificate> {
  const labelledKey = Uint8Array.from([...root.publicKey, ...new TextEncoder().encode(KEY_ID_LABEL)])
  const keyId = digest.sha256(labelledKey).subarray(0, KEY_ID_BYTES)
  const commonName = `Services ${formatHex(keyId.subarray(0, NAME_BYTES))}`
  // With this time, the result has the validity of the cluster's root, whatever the clock says.
  const now = root.notBefore + MAX_BACKDATE_MS
  const names = { clusterId, commonName, trustDomain: parseTrustDomain(clusterId) }
  return await signRoot(signer, { random, verifier, ...names, now, lifetimeMs: root.notAfter - now }, keyId)
}

interface ServiceGrant extends Omit<ServicePeer, 'zone'> {
  readonly zone: string | undefined
  readonly clusterId: string
  readonly lifetimeMs: number
}

/** Signs the certificate of a service under a service root. The request supplies only the public key. */
export async function signServiceCertificate(
  serviceRoot: Authority,
  csr: Csr,
  { clusterId, service, zone, nodeId, lifetimeMs }: ServiceGrant,
  ports: IssueOptions,
): Promise<Certificate> {
  const locality = zone === undefined ? [] : [{ type: LOCALITY, value: zone } as const]
  const subject = nameOf(
    ...locality,
    { type: ORGANIZATIONAL_UNIT, value: nodeId },
    { type: COMMON_NAME, value: service },
  )
  const altNames = [encodeText(URI, `spiffe://${clusterId}/service/${service}`), encodeText(DNS_NAME, service)]
  const validity = periodAround(ports.now, lifetimeMs)
  const profile = { subject: subject.der, altNames, purposes: [SERVER_AUTH, CLIENT_AUTH], validity }
  return await signLeaf(serviceRoot, csr, profile, ports)
}

/** Reads the subject of a service's certificate. It verifies no signature. */
export function serviceOfCertificate({ subject: { attributes } }: Certificate): ServicePeer {
  const locality = attributes[0]?.type === LOCALITY ? attributes[0] : undefined
  const [unit, common, ...others] = attributes.slice(locality === undefined ? 0 : 1)
  if (unit?.type !== ORGANIZATIONAL_UNIT || common?.type !== COMMON_NAME || others.length > 0)
    throw new IdentityError('PEER_SUBJECT_INVALID', 'the subject names no service; use the certificate of a task')
  return { service: common.value, ...(locality && { zone: locality.value }), nodeId: unit.value }
}

import { systemDigest, systemRandom } from '@leastwise/base/node/crypto.ts'
import { localAuthority } from '@leastwise/external/ca/signing-authority.ts'
import { formatCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { createCsr } from '@leastwise/identity/certificate/csr.ts'
import { parseClusterId, parseNodeId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { openAuthority } from '@leastwise/identity/issuing/authority.ts'
import { DEFAULT_LIFETIME_MS } from '@leastwise/identity/issuing/lifetime.ts'
import { createNodeKey, exportPrivateKey } from '@leastwise/identity/node/signer.ts'
import { createId } from '@leastwise/tokens/id.ts'
import { hashPublicKey } from '@leastwise/tokens/token-hash.ts'
import { certificateFingerprint } from '../ca/issuing/fingerprint.ts'
import { issuingAuthorityPartsOf, systemCrypto } from '../ca/root/local-issuer.ts'
import { createRootCa } from '../ca/root/new-root.ts'
import type { ManagerIdentity } from '../keys/manager-keys.ts'
import type { NewClusterAuthority, NewRoot } from '../ports/root-signer.ts'
import type { ClusterCommand } from '../state/cluster-state.ts'

/** A new cluster. None of its data is stored yet. */
export interface NewCluster {
  readonly clusterId: string
  readonly nodeId: string
  readonly identity: ManagerIdentity
  /** The commands that store the cluster in a log. */
  readonly orders: readonly ClusterCommand[]
}

/** Opens the CA for a new cluster, from a root whose key this manager can use. */
export async function toNewClusterAuthority({ root, signer, discard }: NewRoot): Promise<NewClusterAuthority> {
  try {
    const authority = await openAuthority({ ...issuingAuthorityPartsOf(root), signer }, systemCrypto)
    return { root, signing: localAuthority(authority, systemCrypto), discard }
  } catch (error) {
    await discard()
    throw error
  }
}

/** The options for creating a new cluster. */
export interface NewClusterOptions {
  /** The CA of the cluster. By default a new root is created. */
  readonly authority?: NewClusterAuthority
  readonly signal?: AbortSignal
}

/** Creates the first manager's identity and the commands that store the cluster. */
export async function createNewCluster(
  now: number,
  { authority, signal }: NewClusterOptions = {},
): Promise<NewCluster> {
  const { root, signing } = authority ?? (await toNewClusterAuthority(await createRootCa(null, { now })))
  const clusterId = parseClusterId(createId(systemRandom))
  const nodeId = parseNodeId(createId(systemRandom))
  const key = createNodeKey()
  const csr = await createCsr(key)
  const certificate = await signing.issue(
    csr,
    { nodeId, role: 'manager', clusterId, lifetimeMs: DEFAULT_LIFETIME_MS },
    { now, signal: signal ?? new AbortController().signal },
  )
  const trustBundle = root.certificate
  const certificateChain = formatCertificateChain([certificate, ...signing.intermediates])
  return {
    clusterId,
    nodeId,
    identity: { privateKey: exportPrivateKey(key), certificateChain, trustBundle },
    orders: [
      {
        part: 'authority',
        command: { type: 'found', clusterId, ...root, lifetimeMs: DEFAULT_LIFETIME_MS, now },
      },
      {
        part: 'membership',
        command: {
          type: 'admit',
          nodeId,
          role: 'manager',
          csr: csr.pem,
          publicKeyHash: hashPublicKey(csr.publicKey, systemDigest),
          now,
        },
      },
      {
        part: 'membership',
        command: {
          type: 'record-certificate',
          nodeId,
          csr: csr.pem,
          certificate: certificateChain,
          serial: certificate.serial,
          notAfter: certificate.notAfter,
          fingerprint: certificateFingerprint(certificate),
          now,
        },
      },
    ],
  }
}

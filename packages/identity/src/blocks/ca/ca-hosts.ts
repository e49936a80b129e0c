// Certificates for host names. The CA stores nothing about them, so they cannot be revoked.

import { checkOptions } from '@leastwise/base'
import { type Emit, systemDigest, systemRandom } from '@leastwise/base/node'
import { IdentityError } from '../../errors.ts'
import type { Csr } from '../../issuing/csr.ts'
import { longestLifetimeMs } from '../../issuing/issue.ts'
import { issueHostCertificate } from '../../issuing/issue-host.ts'
import { knownNode } from '../../membership/known-node.ts'
import type { NodeRecord } from '../../membership/node-record.ts'
import { systemVerifier } from '../../node/keys/signer.ts'
import { formatCertificateChain, parseCertificateChain } from '../../verifying/chain.ts'
import type { PeerIdentity } from '../../verifying/verify.ts'
import { TYPES } from '../given-files.ts'
import type { Identity } from '../identity/identity-types.ts'
import type { CaState, CaTimes } from './ca-events.ts'
import { type Issuers, MIN_CA_LIFETIME_MS } from './ca-issuers.ts'
import type { CaLog } from './ca-log.ts'
import { describeNode } from './ca-nodes.ts'
import { targetOf } from './ca-rotation.ts'
import { checkLifetime, issuingRootOf } from './ca-sign.ts'
import type { CaOptions, OpenCa } from './ca-types.ts'
import { parseRequest } from './read-request.ts'
import { checkExposedPeer } from './renew-peer.ts'

/** An evicted node keeps its host names for this long. Web servers outlast an outage of almost half of it. */
const HOST_LIFETIME_MS = 7 * 86_400_000
const GRANT = { hosts: 'anything', lifetimeMs: 'a whole number?' } as const

/** A verified peer, or the identity of this process. */
type Asker = PeerIdentity | Pick<Identity, 'expiresAt' | 'nodeId' | 'role'>

export interface HostSigning extends Pick<OpenCa, 'signHost'> {
  /** Signs for the names that the option `hosts` gives to a node. */
  readonly signHostOf: (csr: string, asker: Asker) => Promise<string>
}

function admit(state: CaState, asker: Asker, csr: Csr, times: CaTimes): NodeRecord {
  const node = knownNode(state.members, asker.nodeId)
  if ('serial' in asker) checkExposedPeer(state, asker, csr, times)
  if (node.role !== asker.role)
    throw new IdentityError('PEER_WRONG_ROLE', 'the role of this node has changed; renew its certificate first')
  return node
}

/** A node's chain has the cross-signed root until its next renewal. Clients with the old root get that time too. */
function crossSignedFor(state: CaState, node?: NodeRecord): string {
  const chain = node?.certificate ?? ''
  return targetOf(state)?.crossSigned ?? (chain && formatCertificateChain(parseCertificateChain(chain).slice(1)))
}

export function createHostSigning(
  log: CaLog,
  issuers: Issuers,
  options: Pick<CaOptions, 'hosts' | 'rsa'>,
  emit: Emit | undefined,
): HostSigning {
  const sign = async (csr: Csr, hosts: readonly string[], wantedMs: number, asker?: Asker): Promise<string> => {
    const state = await log.sync()
    // An eviction, a change of role or an exposed rotation may have happened while the option `hosts` was running.
    const node = asker && admit(state, asker, csr, log.times())
    const { local } = await issuers.of(state, issuingRootOf(state))
    if (local === null)
      throw new IdentityError('AUTHORITY_UNFIT', 'an external CA has the key of the root; get host certificates there')
    const ports = { now: log.times().now, random: systemRandom, digest: systemDigest, verifier: systemVerifier }
    const lifetimeMs = Math.max(MIN_CA_LIFETIME_MS, Math.min(wantedMs, longestLifetimeMs(local, ports.now)))
    const { pem, serial, notAfter } = await issueHostCertificate(local, csr, { hosts, lifetimeMs }, ports)
    emit?.({ event: 'host-certificate-issued', nodeId: node?.nodeId, hosts: [...hosts], serial, notAfter })
    return pem + crossSignedFor(state, node)
  }
  return {
    signHost: async (csr, grant) => {
      const { hosts, lifetimeMs = issuers.lifetimeMs } = checkOptions('ca.signHost', grant, GRANT, TYPES)
      checkLifetime(lifetimeMs)
      return await sign(await parseRequest(csr, options), hosts, lifetimeMs)
    },
    signHostOf: async (given, asker) => {
      const [csr, state, times] = [await parseRequest(given, {}), await log.sync(), log.times()]
      const node = describeNode(state, admit(state, asker, csr, times), times)
      const hosts = (node && (await options.hosts?.(node))) ?? []
      if (hosts.length === 0)
        throw new IdentityError(
          'NODE_HAS_NO_HOSTS',
          'this node has no host names; give it some in the option hosts of openCa',
        )
      // After a restore, the expiry in the node's record may be over.
      const leftMs = ('serial' in asker ? asker.notAfter : asker.expiresAt) - log.times().now
      return await sign(csr, hosts, Math.min(HOST_LIFETIME_MS, leftMs), asker)
    },
  }
}

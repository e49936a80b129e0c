import { ClusterError, issueOperator, listOperators, removeOperator } from '@leastwise/contract'
import {
  type Certificate,
  type Csr,
  DEFAULT_OPERATOR_LIFETIME_MS,
  type FoundedAuthority,
  issueOperatorCertificate,
  MAX_OPERATOR_LIFETIME_MS,
  MAX_OPERATOR_NAME_LENGTH,
  type OperatorGrant,
  type OperatorRecord,
  listOperators as operatorsIn,
  parseCertificate,
  parseClusterId,
  parseCsr,
  parseNodeId,
  trustBundleOf,
} from '@leastwise/identity'
import { systemRandom } from '@leastwise/identity/node'
import { formatEvictionsPemBlock } from '@leastwise/operator'
import { createId } from '@leastwise/tokens'
import { certificateFingerprint } from '../ca/issuing/fingerprint.ts'
import { openCurrentIssuer, systemCrypto } from '../ca/root/local-issuer.ts'
import type { RootSigner } from '../ports/root-signer.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import { requireFoundedAuthority } from '../state/founded-cluster.ts'
import { defineHandler, type OperationHandler } from './handler.ts'
import { answerUnpagedList } from './lists.ts'
import type { OperationContext } from './operation-context.ts'

const MIN_OPERATOR_ID_PREFIX_CHARS = 4

function findOperator({ operators }: ClusterState, given: string): OperatorRecord {
  const [found, ...others] = operatorsIn(operators).filter(
    ({ operatorId, name, eviction }) =>
      operatorId === given ||
      (eviction === null &&
        (name === given || (given.length >= MIN_OPERATOR_ID_PREFIX_CHARS && operatorId.startsWith(given)))),
  )
  if (found === undefined) throw new ClusterError('NOT_FOUND', 'there is no such operator; operator ls lists them')
  if (others.length > 0) throw new ClusterError('NOT_FOUND', 'several operators have this name; give the id')
  return found
}

async function signOperatorRequest(
  founded: FoundedAuthority,
  rootSigner: RootSigner | null,
  csr: Csr,
  grant: OperatorGrant,
  now: number,
): Promise<Certificate> {
  const [{ certificate, privateKey }] = founded.roots
  if (privateKey === null && rootSigner?.ca) {
    // This signal never aborts, because each request to a CA server has its own timeout.
    const { signal } = new AbortController()
    return await rootSigner.ca(parseCertificate(certificate)).issueOperator(csr, grant, { now, signal })
  }
  const authority = await openCurrentIssuer(founded, rootSigner, '; use the socket of the manager on its own machine')
  return await issueOperatorCertificate(authority, csr, grant, { now, ...systemCrypto })
}

/** Creates the operations that manage the identities of remote operators. */
export function createOperatorHandlers({ store, now, rootSigner }: OperationContext): readonly OperationHandler[] {
  return [
    defineHandler(issueOperator, async ({ name, csr: request, lifetimeMs = DEFAULT_OPERATOR_LIFETIME_MS }) => {
      if (name.length > MAX_OPERATOR_NAME_LENGTH)
        throw new ClusterError('USAGE', `the name has at most ${MAX_OPERATOR_NAME_LENGTH} characters`)
      if (lifetimeMs < 1000 || lifetimeMs > MAX_OPERATOR_LIFETIME_MS)
        throw new ClusterError('USAGE', 'an operator identity is valid for at most a day; give a shorter time')
      const csr = parseCsr(request)
      const state = store.state()
      const clusterId = parseClusterId(requireFoundedAuthority(state).clusterId)
      // If an operator with this name exists, that operator gets an additional certificate.
      const known = operatorsIn(state.operators).find((each) => each.eviction === null && each.name === name)
      const operatorId = known?.operatorId ?? parseNodeId(createId(systemRandom))
      const grant = { operatorId, clusterId, lifetimeMs }
      const certificate = await signOperatorRequest(requireFoundedAuthority(state), rootSigner, csr, grant, now())
      const { serial, notAfter } = certificate
      const recorded = { serial, notAfter, fingerprint: certificateFingerprint(certificate) }
      await store.commit(() => [
        { part: 'operators', command: { type: 'prune', now: now() } },
        { part: 'operators', command: { type: 'admit', operatorId, name, now: now() } },
        { part: 'operators', command: { type: 'record-certificate', operatorId, ...recorded } },
      ])
      const trustBundle = trustBundleOf(requireFoundedAuthority(store.state()))
      return {
        id: operatorId,
        name,
        notAfter,
        certificate: certificate.pem,
        trustBundle,
        evictions: formatEvictionsPemBlock(store.state().evictions, clusterId),
      }
    }),
    defineHandler(listOperators, (input) =>
      answerUnpagedList(
        input,
        operatorsIn(store.state().operators).map(({ operatorId, name, admittedAt, certificates, eviction }) => ({
          id: operatorId,
          name,
          admittedAt,
          state:
            eviction !== null
              ? 'removed'
              : certificates.some(({ notAfter }) => notAfter > now())
                ? 'active'
                : 'expired',
          notAfter: certificates.at(-1)?.notAfter ?? null,
        })),
      ),
    ),
    defineHandler(removeOperator, async ({ operator: given }) => {
      let id = ''
      await store.commit((state) => {
        const { operatorId } = findOperator(state, given)
        id = operatorId
        return [
          { part: 'operators', command: { type: 'evict', operatorId, reason: 'removed by the operator', now: now() } },
        ]
      })
      return { id }
    }),
  ]
}

import { readField } from '@leastwise/base'
import { type SpiffeId, spiffePathOf, type TrustDomain, trustDomainOf } from '../../certificate/names/spiffe-id.ts'
import { IdentityError } from '../../errors.ts'

/** A verified peer with its SPIFFE ID, which is all that a {@link SpiffeAuthorizer} reads. */
export interface SpiffePeer {
  readonly spiffeId?: SpiffeId
}

/** An {@link Authorizer} that checks the SPIFFE ID of a verified peer, and throws a coded error to refuse it. */
export type SpiffeAuthorizer = (peer: SpiffePeer) => void

const wrongId = (problem: string): IdentityError =>
  new IdentityError('PEER_WRONG_SPIFFE_ID', `${problem}; connect as a workload that is allowed here`)

function idOf(peer: SpiffePeer): SpiffeId {
  const spiffeId = readField(peer, 'spiffeId')
  if (spiffeId === undefined) throw wrongId('the peer has no SPIFFE ID')
  return spiffeId
}

/**
 * Returns an authorizer that accepts the peers of one trust domain. It refuses others with `PEER_WRONG_TRUST_DOMAIN`,
 * and a peer without a SPIFFE ID with `PEER_WRONG_SPIFFE_ID`.
 *
 * @example
 * ```ts
 * import { inTrustDomain, parseTrustDomain } from 'leastwise/identity'
 * import { parseSpiffeId } from 'leastwise/identity/parts'
 *
 * const authorize = inTrustDomain(parseTrustDomain('prod.example'))
 *
 * // `svidOf` gives the peer of a real connection.
 * authorize({ spiffeId: parseSpiffeId('spiffe://prod.example/web') })
 * const stranger = { spiffeId: parseSpiffeId('spiffe://test.example/web') }
 * assert.throws(() => authorize(stranger), { code: 'PEER_WRONG_TRUST_DOMAIN' })
 * ```
 */
export function inTrustDomain(domain: TrustDomain): SpiffeAuthorizer {
  return (peer) => {
    if (trustDomainOf(idOf(peer)) !== domain) {
      throw new IdentityError(
        'PEER_WRONG_TRUST_DOMAIN',
        'the peer belongs to another trust domain; connect as a workload of the one that is allowed here',
      )
    }
  }
}

/**
 * Returns an authorizer that accepts peers with one of these SPIFFE IDs, and refuses others with
 * `PEER_WRONG_SPIFFE_ID`.
 *
 * @throws RangeError if no ID is given.
 */
export function allowSpiffeIds(...ids: readonly SpiffeId[]): SpiffeAuthorizer {
  if (ids.length === 0) throw new RangeError('allowSpiffeIds needs at least one id')
  return (peer) => {
    if (!ids.includes(idOf(peer))) throw wrongId('the SPIFFE ID of the peer is not allowed')
  }
}

/**
 * Returns an authorizer that accepts this SPIFFE ID, and all IDs that extend its path by further segments. It refuses
 * others with `PEER_WRONG_SPIFFE_ID`.
 *
 * @throws RangeError if the ID has no path. Use {@link inTrustDomain} for a whole trust domain.
 */
export function underSpiffePath(id: SpiffeId): SpiffeAuthorizer {
  if (spiffePathOf(id) === '') throw new RangeError('underSpiffePath needs an id with a path')
  return (peer) => {
    const own = idOf(peer)
    if (own !== id && !own.startsWith(`${id}/`)) throw wrongId('the path in the SPIFFE ID of the peer is not allowed')
  }
}

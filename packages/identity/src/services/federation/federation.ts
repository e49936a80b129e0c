import { copyData, readPureOptions, STRING } from '@leastwise/base'
import type { Certificate } from '../../certificate/certificate.ts'
import type { TrustDomain } from '../../certificate/names/spiffe-id.ts'
import { ROOTS, TIME, TRUST_DOMAIN } from '../../certificate/option-rules.ts'
import { IdentityError } from '../../errors.ts'
import type { Decider } from '../../ports.ts'
import { readCommand } from '../../read-command.ts'
import { mayVouchFor } from '../../verifying/spiffe-rule.ts'
import { formatSpiffeBundle, parseSpiffeBundle, type SpiffeBundle } from './bundle.ts'

/** The current bundle of another trust domain. Its roots are trusted only for SPIFFE IDs of that domain. */
export interface FederatedDomain {
  readonly bundle: SpiffeBundle
  /** The time at which this bundle was accepted, in epoch milliseconds. */
  readonly updatedAt: number
}

/** Looks up the roots of each trusted SPIFFE trust domain. */
export interface TrustDomainRoots {
  /** Returns `null` if the domain is not trusted. It must never return roots of another domain. */
  readonly rootsOf: (trustDomain: TrustDomain) => readonly Certificate[] | null
}

/** The other SPIFFE trust domains that a cluster trusts, each with its bundle. */
export type Federation = ReadonlyMap<TrustDomain, FederatedDomain>

/** Commands of {@link federationOf}. */
export type FederationCommand =
  /** Starts to trust a trust domain. An operator must have received this first bundle over a trusted channel. */
  | {
      readonly type: 'federate'
      readonly trustDomain: TrustDomain
      readonly document: string | Uint8Array
      readonly now: number
    }
  /** Replaces the bundle of a trust domain that is already trusted with its currently published bundle. */
  | {
      readonly type: 'refresh'
      readonly trustDomain: TrustDomain
      readonly document: string | Uint8Array
      readonly now: number
    }
  /** Stops trusting a trust domain, and removes all its data. */
  | { readonly type: 'end'; readonly trustDomain: TrustDomain }

/** Events of {@link federationOf}. The document is the canonical text of the bundle. */
export type FederationEvent =
  | {
      readonly type: 'bundle-taken'
      readonly trustDomain: TrustDomain
      readonly document: string
      readonly at: number
    }
  | { readonly type: 'federation-ended'; readonly trustDomain: TrustDomain }

/** An operator sets up each trust domain, and the whole map is copied at each change. */
// Limit: trust domains that are federated. Beyond it: `FEDERATION_FULL`.
export const MAX_FEDERATED_DOMAINS = 256

const unknown = (): IdentityError =>
  new IdentityError(
    'FEDERATION_UNKNOWN',
    'there is no federation with this trust domain; an operator must begin it with its bundle',
  )

function checkNew(state: Federation, own: TrustDomain, trustDomain: TrustDomain): void {
  if (trustDomain === own) {
    throw new IdentityError(
      'FEDERATION_OWN_DOMAIN',
      'this is the local trust domain, whose roots only this cluster publishes; federate with another one',
    )
  }
  if (state.has(trustDomain))
    throw new IdentityError('FEDERATION_EXISTS', 'there is a federation with this trust domain; refresh its bundle')
  if (state.size >= MAX_FEDERATED_DOMAINS) {
    throw new IdentityError(
      'FEDERATION_FULL',
      `the limit of ${MAX_FEDERATED_DOMAINS} federated trust domains is reached; remove one`,
    )
  }
}

/** The sequence number must increase with each change of the bundle (SPIFFE Trust Domain and Bundle section 4.1.1). */
function checkNewer(known: SpiffeBundle, fresh: SpiffeBundle): void {
  const { sequence } = known
  if (sequence !== null && (fresh.sequence === null || fresh.sequence <= sequence)) {
    throw new IdentityError(
      'SPIFFE_BUNDLE_STALE',
      'sequence number of the bundle is not above that of the one in use; fetch the current one, or end the federation and begin it again',
    )
  }
}

function decide(own: TrustDomain, state: Federation, given: FederationCommand): readonly FederationEvent[] {
  const withBundle = { trustDomain: TRUST_DOMAIN, now: TIME }
  const command = readCommand(given, { federate: withBundle, refresh: withBundle, end: { trustDomain: STRING } })
  const { type, trustDomain } = command
  const known = state.get(trustDomain)
  if (type === 'end') {
    if (known === undefined) throw unknown()
    return [{ type: 'federation-ended', trustDomain }]
  }
  if (type === 'federate') checkNew(state, own, trustDomain)
  else if (known === undefined) throw unknown()
  const bundle = parseSpiffeBundle(command.document)
  const document = formatSpiffeBundle(bundle)
  if (known !== undefined) {
    if (formatSpiffeBundle(known.bundle) === document) return []
    checkNewer(known.bundle, bundle)
  }
  if (!bundle.roots.every((root) => mayVouchFor(trustDomain, root))) {
    throw new IdentityError(
      'SPIFFE_BUNDLE_FOREIGN',
      'bundle has a root with a SPIFFE ID other than that of the trust domain; take the bundle of that trust domain',
    )
  }
  return [{ type: 'bundle-taken', trustDomain, document, at: command.now }]
}

function evolve(state: Federation, event: FederationEvent): Federation {
  const next = new Map(state)
  if (event.type === 'federation-ended') next.delete(event.trustDomain)
  else next.set(event.trustDomain, { bundle: parseSpiffeBundle(event.document), updatedAt: event.at })
  return next
}

/**
 * Returns the state machine for SPIFFE federation, which records the other trust domains that a cluster trusts. An
 * operator adds a domain with its first bundle. A refresh cannot add a domain, and needs a higher sequence number. So
 * an old bundle that still contains a revoked root is refused.
 *
 * `decide` throws an {@link IdentityError}: `FEDERATION_OWN_DOMAIN`, `FEDERATION_EXISTS`, `FEDERATION_UNKNOWN`,
 * `FEDERATION_FULL` above 256 trust domains, `SPIFFE_BUNDLE_STALE`, `SPIFFE_BUNDLE_FOREIGN`, or a code of
 * {@link parseSpiffeBundle}.
 *
 * Fetch later bundles yourself, at `refreshHintMs` or every five minutes, and apply them with
 * `{ type: 'refresh', trustDomain, document, now }`. An empty bundle revokes all roots. The command `end` removes the
 * trust domain.
 *
 * Get the first bundle over a channel that you trust, because a bundle does not name its trust domain. Its keys for
 * JWT-SVIDs are ignored. If two trust domains share a root, the root's owner can issue identities in both.
 *
 * **Always call `svidOf`** for a connection, because TLS cannot keep trust domains apart.
 *
 * @param own - The trust domain of the cluster itself.
 *
 * @example
 * ```ts
 * import { federationOf, parseTrustDomain } from 'leastwise/identity'
 *
 * const { initial, decide, evolve } = federationOf(parseTrustDomain('ours.example'))
 * const document = '{"keys":[],"spiffe_sequence":2}' // a real bundle lists the roots of the partner in `keys`
 * const theirs = { trustDomain: parseTrustDomain('theirs.example'), document }
 *
 * const events = decide(initial, { type: 'federate', ...theirs, now: Date.now() }) // keep them in your log
 * const state = events.reduce(evolve, initial) // for `federatedRoots`
 *
 * const older = { type: 'refresh', ...theirs, document: '{"keys":[],"spiffe_sequence":1}' } as const
 * assert.throws(() => decide(state, { ...older, now: Date.now() }), { code: 'SPIFFE_BUNDLE_STALE' })
 * ```
 */
export const federationOf = (own: TrustDomain): Decider<Federation, FederationCommand, FederationEvent> => ({
  initial: new Map(),
  decide: (state, command) => decide(own, state, command),
  evolve,
})

/**
 * Returns a lookup of roots by trust domain. It has the cluster's roots for the cluster's own domain, and the bundle's
 * roots for each federated domain. It follows a change of `own.roots`.
 *
 * @example
 * ```ts
 * import { federatedRoots, federationOf, parseCertificateChain, parseTrustDomain } from 'leastwise/identity'
 * import { memoryStore, openCa } from 'leastwise/identity/node'
 *
 * await using ca = await openCa({ store: memoryStore() })
 * const own = { trustDomain: parseTrustDomain('ours.example'), roots: parseCertificateChain(ca.trustBundle) }
 *
 * const domains = federatedRoots(own, federationOf(own.trustDomain).initial) // for `svidOf`
 * assert.deepEqual(domains.rootsOf(own.trustDomain), own.roots)
 * assert.equal(domains.rootsOf(parseTrustDomain('stranger.example')), null)
 * ```
 */
export function federatedRoots(
  own: { readonly trustDomain: TrustDomain; readonly roots: readonly Certificate[] },
  state: Federation,
): TrustDomainRoots {
  // The roots stay live, so the result reads `own` itself.
  const { trustDomain: name } = readPureOptions('federatedRoots', own, { trustDomain: TRUST_DOMAIN, roots: ROOTS })
  let roots = copyData(Object.getOwnPropertyDescriptor(own, 'roots')?.value as typeof own.roots | undefined)
  return {
    rootsOf: (trustDomain) => {
      // An object that was filled in for another domain says nothing about this one.
      if (trustDomain === name && own.trustDomain === name) roots = [...own.roots]
      return (trustDomain === name ? roots : state.get(trustDomain)?.bundle.roots)?.slice() ?? null
    },
  }
}

import { checkArgument, checkArray, checkComparableTime, checkNumberType, checkString, copyData } from '@leastwise/base'
import { parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import type { ClusterId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { CLUSTER_ID } from '@leastwise/identity/certificate/option-rules.ts'
import { inWords } from '@leastwise/identity/duration.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { allowShortLifetime } from '@leastwise/identity/issuing/grant.ts'
import { MIN_LIFETIME_MS } from '@leastwise/identity/issuing/lifetime.ts'
import type { Decider } from '@leastwise/identity/ports.ts'
import { valuesOf } from '../collections/sharded-map.ts'
import { checkRootKey } from './check-root-key.ts'
import type { FoundedAuthority } from './founded.ts'
import { decideRotation } from './rotation-decide.ts'
import { evolveRotation } from './rotation-evolve.ts'
import type { RotationCommand, RotationEvent } from './rotation-messages.ts'

/** The state of {@link clusterAuthority}: the cluster's root, the lifetime of certificates, and any root rotation. */
export type AuthorityState = { readonly phase: 'unfounded' } | FoundedAuthority

/** Commands of {@link clusterAuthority}. */
export type AuthorityCommand =
  /** Creates the cluster's CA with its first root. It can run only once. */
  | {
      readonly type: 'found'
      readonly clusterId: ClusterId
      readonly certificate: string
      readonly privateKey: Uint8Array | null
      /** The certificate of an imported intermediate in PEM, as in {@link AuthorityRoot}. */
      readonly intermediates?: readonly string[]
      readonly lifetimeMs: number
      readonly now: number
      /** **Warning**: see {@link allowShortLifetime}. */
      readonly [allowShortLifetime]?: true
    }
  /** Sets the lifetime of the node certificates that are issued from now on. */
  | {
      readonly type: 'set-lifetime'
      readonly lifetimeMs: number
      /** **Warning**: see {@link allowShortLifetime}. */
      readonly [allowShortLifetime]?: true
    }
  | RotationCommand

/**
 * Events of {@link clusterAuthority}. `authority-founded` contains a private key, so store the events in an encrypted
 * log.
 */
export type AuthorityEvent =
  | {
      readonly type: 'authority-founded'
      readonly clusterId: ClusterId
      readonly certificate: string
      readonly privateKey: Uint8Array | null
      readonly intermediates?: readonly string[]
      readonly lifetimeMs: number
      readonly at: number
    }
  | { readonly type: 'lifetime-set'; readonly lifetimeMs: number }
  | RotationEvent

function checkLifetime(lifetimeMs: number, shortest: number, certificate: string): void {
  checkNumberType('lifetimeMs', lifetimeMs)
  if (!Number.isSafeInteger(lifetimeMs) || lifetimeMs <= 0)
    throw new RangeError('lifetimeMs must be a positive integer')
  if (lifetimeMs < shortest) {
    throw new IdentityError(
      'LIFETIME_TOO_SHORT',
      `node certificates must be valid for at least ${inWords(shortest)}; choose a longer lifetime`,
    )
  }
  const root = parseCertificate(certificate)
  if (!root.isCa)
    throw new IdentityError(
      'AUTHORITY_UNFIT',
      'the certificate may not sign certificates; bootstrap the CA with a root certificate',
    )
  if (lifetimeMs > root.notAfter - root.notBefore) {
    throw new IdentityError(
      'LIFETIME_EXCEEDS_ISSUER',
      'node certificates would outlive the root; choose a shorter lifetime',
    )
  }
}

/** Returns the CA certificates on which new certificates depend, in PEM. */
const hangingOn = ({ roots, rotation }: FoundedAuthority): readonly string[] => [
  roots[0].certificate,
  ...(rotation?.target ? [rotation.target.root.certificate, rotation.target.crossSigned] : []),
]

const shortestFor = (command: { readonly [allowShortLifetime]?: true }): number =>
  command[allowShortLifetime] === true ? 1 : MIN_LIFETIME_MS

function existing(state: AuthorityState): FoundedAuthority {
  if (state.phase === 'unfounded')
    throw new IdentityError('CLUSTER_MISSING', 'the CA is not bootstrapped; run the command "found" first')
  return state
}

function decide(state: AuthorityState, command: AuthorityCommand): readonly AuthorityEvent[] {
  if (command.type !== 'found' && command.type !== 'set-lifetime') return decideRotation(existing(state), command)
  switch (command.type) {
    case 'found': {
      if (state.phase !== 'unfounded')
        throw new IdentityError(
          'CLUSTER_EXISTS',
          'this log has a cluster already; create another one in a directory of its own',
        )
      const { clusterId, certificate, privateKey, intermediates, lifetimeMs, now } = command
      checkArgument('found', 'clusterId', clusterId, CLUSTER_ID)
      checkString('certificate', certificate)
      checkRootKey(privateKey)
      if (intermediates !== undefined) checkArray('intermediates', intermediates)
      checkComparableTime('now', now)
      checkLifetime(lifetimeMs, shortestFor(command), certificate)
      // The caller may wipe its copy of the key.
      return [
        {
          type: 'authority-founded',
          clusterId,
          certificate,
          privateKey: copyData(privateKey) ?? null,
          ...(intermediates === undefined ? {} : { intermediates: [...intermediates] }),
          lifetimeMs,
          at: now.valueOf(),
        },
      ]
    }
    case 'set-lifetime': {
      const founded = existing(state)
      if (founded.lifetimeMs === command.lifetimeMs) return []
      for (const certificate of hangingOn(founded)) checkLifetime(command.lifetimeMs, shortestFor(command), certificate)
      return [{ type: 'lifetime-set', lifetimeMs: command.lifetimeMs }]
    }
  }
}

function evolve(state: AuthorityState, event: AuthorityEvent): AuthorityState {
  if (event.type === 'authority-founded') checkRootKey(event.privateKey)
  if (event.type === 'rotation-started') checkRootKey(event.root.privateKey)
  if (event.type !== 'authority-founded' && event.type !== 'lifetime-set')
    return state.phase === 'unfounded' ? state : evolveRotation(state, event)
  switch (event.type) {
    case 'authority-founded': {
      // A queue may deliver an event twice. A replaced root must not be trusted again.
      if (state.phase !== 'unfounded' && state.clusterId === event.clusterId && state.foundedAt === event.at)
        return state
      const { clusterId, certificate, privateKey, intermediates, lifetimeMs, at } = copyData(event)
      const root =
        intermediates === undefined ? { certificate, privateKey } : { certificate, privateKey, intermediates }
      const rest = { foundedAt: at, roots: [root], lifetimeMs, aims: 0, bridges: [], rotation: null } as const
      return { phase: 'stable', clusterId, ...rest }
    }
    case 'lifetime-set':
      return state.phase === 'unfounded' ? state : { ...state, lifetimeMs: event.lifetimeMs }
  }
}

/**
 * The state machine of a cluster's CA. It records the creation of the CA, changes of the certificate lifetime, and root
 * rotations.
 *
 * `decide` throws an {@link IdentityError} with one of these codes, or with a code of parsing a certificate:
 *
 * - `CLUSTER_EXISTS`, `CLUSTER_MISSING`, and `AUTHORITY_UNFIT` for a certificate that is not a CA.
 * - `LIFETIME_TOO_SHORT` under one hour, and `LIFETIME_EXCEEDS_ISSUER` above the whole lifetime of the root.
 * - `ROTATION_NONE`, `ROTATION_TARGET_UNFIT`, `ROTATION_BRIDGED`, and `ROTATION_PHASE` for a command in the wrong
 *   phase.
 * - `ROTATION_INCOMPLETE` for ending a rotation while some members have not renewed, or while old join tokens are
 *   valid.
 *
 * A rotation consists of these commands, which any manager that follows the log can run: `plan-rotation`,
 * `start-rotation`, `begin-reissue`, then `next-batch` and `observe` until every node has presented a certificate from
 * the new root, then `finish-rotation` and `close-rotation`. `abort-rotation` cancels it.
 *
 * - `crossSignRoot` signs the new root with the old one. Verify the certificate that a node has presented, and record
 *   the `rootIdOf` of its root. A node's own report is not trusted.
 * - `trustBundleOf` returns the bundle for members, `joinBundleAt` the bundle for joining nodes, and `issuingPartsOf`
 *   the certificate and key to issue with.
 * - Readers of the log must ignore a root that the current root has not signed (`isRootVouchedFor`).
 * - **After an abort,** any holder of the new root's key can issue certificates until the cross-signed root expires. If
 *   the key was copied, rotate to a third root.
 */
export const clusterAuthority: Decider<AuthorityState, AuthorityCommand, AuthorityEvent> = {
  initial: { phase: 'unfounded' },
  decide,
  evolve,
}

/** The maximum number of nodes in one event of a snapshot. */
const NODES_PER_EVENT = 1000

/**
 * Returns the fewest events that rebuild the rotation state on top of a newly created CA, for a snapshot. The first
 * event may contain a private key.
 */
function rotationHistory(state: FoundedAuthority): readonly RotationEvent[] {
  const { aims, bridges, rotation } = state
  if (rotation === null && aims === 0 && bridges.length === 0) return []
  if (rotation === null) return [{ type: 'rotation-restored', aims, bridges, rotation }]
  const { progress, ...rest } = rotation
  const events: RotationEvent[] = [{ type: 'rotation-restored', aims, bridges, rotation: copyData(rest) }]
  const nodes = [...valuesOf(progress)]
  for (let at = 0; at < nodes.length; at += NODES_PER_EVENT)
    events.push({ type: 'rotation-nodes-restored', nodes: nodes.slice(at, at + NODES_PER_EVENT) })
  return events
}

/**
 * Returns the fewest events that rebuild `state`, for a snapshot. The first event contains the root's private key, and
 * an event of a rotation may contain the new root's key.
 */
export function authorityEvents(state: AuthorityState): readonly AuthorityEvent[] {
  if (state.phase === 'unfounded') return []
  const { clusterId, foundedAt, lifetimeMs, roots } = state
  return [
    { type: 'authority-founded', clusterId, ...copyData(roots[0]), lifetimeMs, at: foundedAt },
    ...rotationHistory(state),
  ]
}

import { errorCodeOf } from '@leastwise/contract'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { Eviction } from '@leastwise/identity/eviction/eviction.ts'
import { MAX_EVICTIONS } from '@leastwise/identity/eviction/eviction.ts'
import type { LiveCertificate } from '@leastwise/identity/eviction/live-certificates.ts'
import {
  type EvictionBook,
  type EvictionEvent,
  evictionBook,
  findEviction,
} from '@leastwise/membership/eviction/eviction-book.ts'
import { evictionsFrom } from '@leastwise/membership/eviction/evictions-from.ts'
import { hasOutlived } from '@leastwise/membership/membership/lifetimes-passed.ts'
import { membership } from '@leastwise/membership/membership/membership.ts'
import type { MembershipEvent } from '@leastwise/membership/membership/membership-events.ts'
import { listNodes, type Membership, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import {
  evictionFromOperator,
  listOperators,
  type OperatorCommand,
  operators,
} from '@leastwise/membership/operator/operators.ts'
import type { ClusterEvent, ClusterState } from '../cluster-state.ts'
import type { ClusterMembershipCommand } from '../parts/identity/membership-command.ts'
import { sparesTokens, TOKEN_SPARING_REASON } from './removal-kinds.ts'

type MembershipStateParts = Pick<ClusterState, 'evictions' | 'membership' | 'operators' | 'tokens'>

const membershipEventTimeOf = (event: MembershipEvent, now: number): number =>
  event.type === 'node-evicted' || event.type === 'role-changed' ? event.at : now

/**
 * Refuses a certificate that has the same serial number as another certificate. Evicting one of the two would evict
 * both.
 *
 * @param others - For a node's certificate, the certificates of operators. For an operator's certificate, the
 * certificates of nodes.
 * @throws IdentityError `ISSUED_SERIAL_REPEATED`
 */
function checkSerialIsUnique(book: EvictionBook, serial: string, others: Iterable<LiveCertificate>): void {
  for (const other of others)
    if (other.serial === serial)
      throw new IdentityError(
        'ISSUED_SERIAL_REPEATED',
        'a node and an operator would have certificates with one serial number; see that the ca never gives a number twice',
      )
  const target = { kind: 'certificate', serial, issuerKeyId: null, reason: 'unspecified', at: 0, until: 0 } as const
  if (findEviction(book, target) === null) return
  throw new IdentityError(
    'ISSUED_SERIAL_REPEATED',
    'the certificate has the serial number of one that was evicted; see that the ca never gives a number twice, also after a restore',
  )
}

/**
 * The limit on eviction list entries for certificates that a renewal has superseded. The limit is half of the list. The
 * other half is reserved for evictions that revoke a right.
 */
const MAX_SUPERSEDED_CERTIFICATES = MAX_EVICTIONS / 2

/** Whether a renewal pushes out only a certificate that has expired. Short lifetimes would else fill the list. */
function supersedesOutlived(members: Membership, event: MembershipEvent): boolean {
  if (event.type !== 'certificate-recorded' || event.inUse === true) return false
  const node = nodeOf(members, event.nodeId)
  return node !== null && hasOutlived(node, 0, event.at ?? 0)
}

function decideEvictions(
  book: EvictionBook,
  event: MembershipEvent,
  evictions: readonly Eviction[],
): readonly EvictionEvent[] {
  const isRenewal = event.type === 'certificate-recorded' && event.inUse !== true
  if (isRenewal && evictions.length > 0 && book.size >= MAX_SUPERSEDED_CERTIFICATES)
    throw new IdentityError(
      'EVICTIONS_FULL',
      'the list of evictions has no room for certificates that were merely renewed; the node goes on with the one that it has',
    )
  // The eviction succeeds even if the eviction list is full, because managers also check the membership. If not all
  // entries fit, only the entry for the node is added, without the entries for the serial numbers of its certificates.
  for (const some of [evictions, evictions.filter(({ kind }) => kind === 'node')])
    try {
      return evictionBook.decide(book, { type: 'add', evictions: some })
    } catch (error) {
      if (errorCodeOf(error) !== 'EVICTIONS_FULL') throw error
    }
  return []
}

/** Decides a membership command. The resulting evictions go into the same log entry. */
export function decideMembershipCommand(
  parts: MembershipStateParts,
  command: ClusterMembershipCommand,
  now: number,
): readonly ClusterEvent[] {
  const changes: ClusterEvent[] = []
  let { membership: members, evictions: book } = parts
  for (const event of membership.decide(members, command)) {
    if (command.type === 'record-certificate')
      checkSerialIsUnique(
        book,
        command.serial,
        listOperators(parts.operators).flatMap((each) => each.certificates),
      )
    const usual = supersedesOutlived(members, event)
      ? []
      : evictionsFrom(members, event, membershipEventTimeOf(event, now))
    const evictions = usual.map(
      (one): Eviction =>
        one.kind === 'node' && sparesTokens(parts, command) ? { ...one, reason: TOKEN_SPARING_REASON } : one,
    )
    members = membership.evolve(members, event)
    changes.push({ part: 'membership', event })
    for (const added of decideEvictions(book, event, evictions)) {
      book = evictionBook.evolve(book, added)
      changes.push({ part: 'evictions', event: added })
    }
  }
  return changes
}

/** Decides a command that changes the operators. The resulting evictions go into the same log entry. */
export function decideOperatorCommand(parts: MembershipStateParts, command: OperatorCommand): readonly ClusterEvent[] {
  const events = operators.decide(parts.operators, command)
  if (command.type === 'record-certificate' && events.length > 0)
    checkSerialIsUnique(
      parts.evictions,
      command.serial,
      listNodes(parts.membership).flatMap((node) => node.certificates),
    )
  const evictions = events.map(evictionFromOperator).filter((eviction) => eviction !== null)
  return [
    ...events.map((event) => ({ part: 'operators', event }) as const),
    ...evictionBook
      .decide(parts.evictions, { type: 'add', evictions })
      .map((event) => ({ part: 'evictions', event }) as const),
  ]
}

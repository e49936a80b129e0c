import type { KeyValue } from '@leastwise/external/etcd/etcd.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import type { Places } from '../head/places.ts'
import { damaged, rolledBack } from '../log-refusals.ts'
import type { SharedLogParts } from '../shared-log.ts'
import { closedLog } from '../shared-rules.ts'
import { copyMember } from './member-key.ts'
import { checkPin, openRoster, pinOf, type Roster } from './roster.ts'
import {
  type ClearValue,
  type DataKey,
  decodeValue,
  openValue,
  sealValue,
  VALUE_KIND,
  VALUE_VERSION,
  type ValueContext,
  type ValueKind,
  type ValuePlace,
} from './sealed-value.ts'

/** A sealed value that was opened and proven. */
export interface OpenedValue {
  readonly clear: ClearValue
  readonly body: Uint8Array<ArrayBuffer>
}

/** The roster that this handle knows, and what its data keys seal and open. */
export interface RosterView {
  readonly roster: () => Roster
  /** Revision of etcd at which the known roster was written. */
  readonly rosterRevision: () => bigint
  /** Reads the roster, linearizably. */
  readonly learnRoster: (signal: AbortSignal) => Promise<void>
  /** Goes on as another member of the roster, whose box opens with this key. */
  readonly become: (member: SharedLogParts['member'], signal: AbortSignal) => Promise<void>
  readonly seal: (
    place: ValuePlace,
    head: Parameters<typeof sealValue>[3],
    body: Uint8Array,
  ) => { readonly value: Uint8Array<ArrayBuffer>; readonly tag: Uint8Array<ArrayBuffer> }
  /** Wipes the data keys; nothing can be sealed or opened any more. What is under way must only read. */
  readonly forget: () => void
  /** Opens a value of this kind; learns of a new data key where it has to. */
  readonly open: (kind: ValueKind, value: Uint8Array, what: string, signal: AbortSignal) => Promise<OpenedValue>
}

/** A {@link RosterView}, with the calls that keep it in step with the head. */
export interface OwnedRosterView extends RosterView {
  /** Takes over a roster that came with another answer, unless a newer one is known. */
  readonly takeRoster: (kv: KeyValue) => void
  /** Takes over a roster that this handle has written itself. */
  readonly wroteRoster: (roster: Roster, revision: bigint) => void
  readonly isRotating: () => boolean
  /** Throws after `forget`. */
  readonly checkOpen: () => void
}

type RosterParts = Pick<SharedLogParts, 'etcd' | 'member' | 'random'> & ValueContext & { readonly places: Places }

/**
 * A removed member knows the previous data key, and can put back a roster that holds it. So that key opens only what is
 * older than its replacement, which has also replaced the head. The chain of tags does not stop the holder of a key,
 * who can give a value any GCM tag.
 */
const endsBy = ({ kind, head }: ClearValue, upTo: bigint): boolean =>
  kind !== VALUE_KIND.head && head.index + BigInt(kind === VALUE_KIND.frame ? head.count - 1 : 0) <= upTo

/** Opens a value of this kind. `learnRoster` is called if `keyOf` does not know the value's data key. */
const valueOpener =
  (
    context: ValueContext,
    keyOf: (value: ClearValue) => Uint8Array | null,
    learnRoster: RosterView['learnRoster'],
  ): RosterView['open'] =>
  async (kind, value, what, signal) => {
    const clear = decodeValue(value, context.suite)
    if (clear?.kind !== kind) throw damaged(what)
    if (clear.version !== VALUE_VERSION) {
      throw new RaftLogError(
        'RECORD_UNSUPPORTED_VERSION',
        `${what} has version ${clear.version}; upgrade Leastwise to read it`,
      )
    }
    if (keyOf(clear) === null) await learnRoster(signal)
    const dek = keyOf(clear)
    if (dek === null) {
      throw new RaftLogError(
        'RECORD_UNKNOWN_KEY',
        `${what} lies under a data key that the roster does not hold; read the head again`,
      )
    }
    const body = openValue(context, dek, clear, value)
    if (body === null) throw damaged(what)
    return { clear, body }
  }

/** A view that knows no roster yet. */
export function rosterView(parts: RosterParts): OwnedRosterView {
  const { etcd, places, suite, random } = parts
  let member = copyMember(parts.member)
  const context: ValueContext = parts
  let roster: Roster | null = null
  let rosterRevision = 0n
  let isForgotten = false
  /** Each opened roster has its own copies of the data keys. A call that is under way may still use an older copy. */
  const copies = new Set<DataKey>()

  const wipeCopiesExcept = (kept: readonly DataKey[]): void => {
    for (const copy of copies) {
      if (kept.some(({ id }) => id === copy.id)) continue
      copy.dek.fill(0)
      copies.delete(copy)
    }
  }
  /** The answer to a write can arrive after a newer roster. The keys of the written one may then be wiped. */
  const adoptIfNewer = (next: Roster, revision: bigint): void => {
    if (revision <= rosterRevision) return
    roster = next
    rosterRevision = revision
    const keys = next.previous === null ? [next.key] : [next.key, next.previous.key]
    for (const key of keys) copies.add(key)
    wipeCopiesExcept(keys)
  }

  const currentRoster = (): Roster => {
    if (roster === null) throw new RangeError('roster was not loaded')
    return roster
  }
  const checkOpen = (): void => {
    if (isForgotten) throw closedLog()
  }
  const keyOf = (value: ClearValue): Uint8Array | null => {
    checkOpen()
    if (roster?.key.id === value.keyId) return roster.key.dek
    const previous = roster?.previous
    return previous?.key.id === value.keyId && endsBy(value, previous.upTo) ? previous.key.dek : null
  }

  const takeRoster = (kv: KeyValue): void => {
    if (kv.modRevision <= rosterRevision) return
    checkOpen()
    const fresh = openRoster(context, kv.value, member)
    if (roster !== null) checkPin(fresh, pinOf(roster, suite), suite)
    adoptIfNewer(fresh, kv.modRevision)
  }

  const learnRoster = async (signal: AbortSignal): Promise<void> => {
    const answer = await etcd.range({ key: places.roster }, { signal })
    const kv = answer.kvs[0]
    if (kv === undefined) throw rolledBack()
    takeRoster(kv)
  }

  const become: RosterView['become'] = async (next, signal) => {
    const { kvs } = await etcd.range({ key: places.roster }, { signal })
    const kv = kvs[0]
    if (kv === undefined) throw rolledBack()
    const fresh = openRoster(context, kv.value, next)
    if (roster !== null) checkPin(fresh, pinOf(roster, suite), suite)
    member.key.secretKey.fill(0)
    member = copyMember(next)
    adoptIfNewer(fresh, kv.modRevision)
  }

  return {
    roster: currentRoster,
    rosterRevision: () => rosterRevision,
    learnRoster,
    become,
    takeRoster,
    wroteRoster: adoptIfNewer,
    isRotating: () => (roster?.previous ?? null) !== null,
    checkOpen,
    forget: () => {
      isForgotten = true
      member.key.secretKey.fill(0)
      wipeCopiesExcept([])
    },
    seal: (place, frame, body) => {
      checkOpen()
      return sealValue(context, currentRoster().key, place, frame, body, random)
    },
    open: valueOpener(context, keyOf, learnRoster),
  }
}

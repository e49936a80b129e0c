import { byteCursor, concatBytes, equalBytes, formatHex, shortText, u8, u16, u32, u64 } from '@leastwise/base'
import { EtcdLogError } from '@leastwise/external/etcd/errors.ts'
import { FRAME_TYPE } from '@leastwise/log/files/frame.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { dekId } from '@leastwise/raftlog/format/data-key.ts'
import type { CipherSuite, RandomSource } from '@leastwise/raftlog/ports.ts'
import type { KeyPin, Member } from '../shared-log.ts'
import { BOX_KEY_BYTES, BOX_OVERHEAD_BYTES, type MemberKey, openSealed, sealTo } from './member-key.ts'
import {
  type DataKey,
  decodeValue,
  NO_TAG,
  openValue,
  sealValue,
  VALUE_KIND,
  VALUE_VERSION,
  type ValueContext,
} from './sealed-value.ts'

/** The maximum number of members of a log. The list of members is stored as one value. */
// Limit: members of a log in etcd. Beyond it: `RangeError`.
export const MAX_MEMBERS = 64
/** Most marks of earlier data keys that a roster carries: a pin may be that many rotations old. */
// Limit: changes of the data key in etcd that a pin survives. Beyond it: `ROSTER_NOT_AUTHENTIC`.
export const MAX_VOUCHES = 64

const DEK_BYTES = 32
const KEY_ID_BYTES = 16
const VOUCH_BYTES = 32
const MAGIC = 0x4c57454b // "LWEK"
const VERSION = 1
const MEMBER_ID = /^[\x21-\x7e]{1,64}$/
const BOX_LABEL = new TextEncoder().encode('leastwise raftlog-etcd data key for a member v1')
const VOUCH_INFO = new TextEncoder().encode('leastwise raftlog-etcd vouch v1')

/** The data key before, kept as long as something in the log still lies under it. */
export interface PreviousKey {
  readonly key: DataKey
  /** Index of the last entry under it. */
  readonly upTo: bigint
}

/** Who holds the data key, and what a holder has to know beside it. */
export interface Roster {
  /** Counts the data keys, from 1. */
  readonly generation: number
  readonly key: DataKey
  readonly members: readonly Member[]
  readonly previous: PreviousKey | null
  /** One proof of knowledge of each earlier data key, the newest last. */
  readonly vouches: readonly Uint8Array[]
}

const forged = (what: string): EtcdLogError =>
  new EtcdLogError(
    'ROSTER_NOT_AUTHENTIC',
    `roster ${what}; find out who can write to the store, and restore it from a backup`,
  )

/** A data key with the id that is derived from it. */
export function dataKey(dek: Uint8Array, suite: CipherSuite): DataKey {
  const idBytes = dekId(dek, suite)
  return { id: formatHex(idBytes), idBytes, dek }
}

/** What only a holder of a data key knows, and what tells nothing about the key. */
export const vouchFor = ({ dek }: DataKey, suite: CipherSuite): Uint8Array<ArrayBuffer> =>
  suite.hkdf(dek, NO_TAG, VOUCH_INFO, VOUCH_BYTES)

/** The pin of a data key: a hash of its vouch. */
export const pinOf = (roster: Roster, suite: CipherSuite): KeyPin => ({
  generation: roster.generation,
  mark: formatHex(suite.sha256(vouchFor(roster.key, suite))),
})

/**
 * Refuses a roster whose data key was not handed down from the pinned one.
 *
 * @throws {@link EtcdLogError} `LOG_ROLLED_BACK` for an earlier data key, `ROSTER_NOT_AUTHENTIC` for a strange one.
 */
export function checkPin(roster: Roster, pin: KeyPin, suite: CipherSuite): void {
  if (roster.generation < pin.generation) {
    throw new EtcdLogError(
      'LOG_ROLLED_BACK',
      'roster is older than the pin; the store was rolled back, restore its newest state',
    )
  }
  const vouches = [...roster.vouches, vouchFor(roster.key, suite)]
  const vouch = vouches.at(pin.generation - roster.generation - 1)
  if (vouch === undefined) throw forged('has left the pinned data key too far behind')
  if (formatHex(suite.sha256(vouch)) !== pin.mark)
    throw forged('holds a data key that does not come from the pinned one')
}

/**
 * Refuses members that no roster can hold.
 *
 * @throws TypeError or RangeError
 */
export function checkMember({ id, publicKey }: Member): void {
  if (!MEMBER_ID.test(id)) throw new RangeError('member id must be 1 to 64 visible ASCII characters')
  if (!(publicKey instanceof Uint8Array)) throw new TypeError('public key must be a Uint8Array')
  if (publicKey.length !== BOX_KEY_BYTES) {
    throw new RangeError(`public key must have ${BOX_KEY_BYTES} bytes, got ${publicKey.length}`)
  }
}

// Specification: bodies in etcd
// - box of a member: one-time public key(32) ‖ nonce(24) ‖ NaCl box of
//   `leastwise raftlog-etcd data key for a member v1` ‖ generation(4) ‖ length(1) cluster id ‖ length(1) log id ‖
//   length(1) member id ‖ key id(16) ‖ data key(32)
/** What a box holds: bound to cluster, log, generation and member, so that none fits another place. */
function boxed(context: ValueContext, generation: number, id: string, key: DataKey): Uint8Array<ArrayBuffer> {
  const ids = [context.clusterId, context.logId, id].map(shortText)
  return concatBytes([BOX_LABEL, u32(generation), ...ids, key.idBytes, key.dek])
}

// Specification: bodies in etcd
// - roster: `LWEK` ‖ version(1) ‖ members(1) ‖ generation(4) ‖ key id(16) ‖ for each member length(1) id ‖ public
//   key(32) ‖ length(2) box. After it an encrypted value with this body: SHA-256 of all before it(32) ‖ number of
//   vouches(1) ‖ vouches(32 each) ‖ 0(1), or 1(1) ‖ index(8) ‖ previous data key(32). A vouch is HKDF-SHA256 of an
//   earlier data key, with 16 zeros as salt and `leastwise raftlog-etcd vouch v1` as info
/** The whole value, with a box for each member. */
export function encodeRoster(context: ValueContext, roster: Roster, random: RandomSource): Uint8Array<ArrayBuffer> {
  const { generation, key, members, previous, vouches } = roster
  if (members.length === 0 || members.length > MAX_MEMBERS) {
    throw new RangeError(`a log has 1 to ${MAX_MEMBERS} members, not ${members.length}`)
  }
  const boxes = members.map(({ id, publicKey }) => {
    const plain = boxed(context, generation, id, key)
    const box = sealTo(publicKey, plain, random)
    plain.fill(0)
    return { id, publicKey, box }
  })
  const parts = boxes.flatMap(({ id, publicKey, box }) => [shortText(id), publicKey, u16(box.length), box])
  const open = concatBytes([u32(MAGIC), u8(VERSION), u8(members.length), u32(generation), key.idBytes, ...parts])
  const kept = vouches.slice(-MAX_VOUCHES)
  const before = previous === null ? [u8(0)] : [u8(1), u64(previous.upTo), previous.key.dek]
  const plain = concatBytes([context.suite.sha256(open), u8(kept.length), ...kept, ...before])
  const place = { kind: VALUE_KIND.roster, sequence: BigInt(generation), previous: NO_TAG }
  const head = { type: FRAME_TYPE.state, count: members.length, index: 0n, term: 0n }
  const { value } = sealValue(context, key, place, head, plain, random)
  plain.fill(0)
  return concatBytes([open, value])
}

/**
 * Opens a roster with a member's box key.
 *
 * @throws {@link EtcdLogError} `MEMBER_UNKNOWN` if the member is not on it, `MEMBER_KEY_WRONG` if its box does not open
 * with this key, `ROSTER_NOT_AUTHENTIC` if it is damaged or was not made by a holder of the data key.
 */
export function openRoster(
  context: ValueContext,
  bytes: Uint8Array,
  member: { readonly id: string; readonly key: MemberKey },
): Roster {
  const cursor = byteCursor(bytes, () => forged('ends too early'))
  if (cursor.u32() !== MAGIC) throw forged('does not begin with its mark')
  const version = cursor.u8()
  if (version !== VERSION) {
    throw new RaftLogError('RECORD_UNSUPPORTED_VERSION', `roster has version ${version}; upgrade Leastwise to read it`)
  }
  const count = cursor.u8()
  if (count === 0 || count > MAX_MEMBERS) throw forged(`must hold 1 to ${MAX_MEMBERS} members`)
  const generation = cursor.u32()
  const keyId = cursor.bytes(KEY_ID_BYTES)
  const members: Member[] = []
  let mine: Uint8Array | null = null
  for (let nth = 0; nth < count; nth += 1) {
    const id = cursor.text()
    const publicKey = cursor.bytes(BOX_KEY_BYTES)
    const box = cursor.bytes(cursor.u16())
    if (!MEMBER_ID.test(id) || members.some((other) => other.id === id)) throw forged('names a member wrongly or twice')
    if (box.length < BOX_OVERHEAD_BYTES) throw forged('holds a box that is too short')
    // Another member may have listed its own public key under this id, to receive the next data key.
    members.push({ id, publicKey: id === member.id ? member.key.publicKey : publicKey })
    if (id === member.id) mine = box
  }
  const openBytes = cursor.offset()
  if (mine === null) {
    throw new EtcdLogError('MEMBER_UNKNOWN', 'this manager is not a member of the log; have a member admit it')
  }
  const key = unbox(context, { generation, keyId, id: member.id, box: mine }, member.key)
  const sealed = bytes.subarray(openBytes)
  const clear = decodeValue(sealed, context.suite)
  if (clear?.kind !== VALUE_KIND.roster || clear.version !== VALUE_VERSION || clear.sequence !== BigInt(generation)) {
    throw forged('is damaged')
  }
  const plain = clear.keyId === key.id ? openValue(context, key.dek, clear, sealed) : null
  if (plain === null) throw forged('was not made by a member')
  const inner = byteCursor(plain, () => forged('is damaged'))
  if (!equalBytes(inner.bytes(32), context.suite.sha256(bytes.subarray(0, openBytes)))) throw forged('was changed')
  const vouches = Array.from({ length: inner.u8() }, () => inner.bytes(VOUCH_BYTES))
  const previous = inner.u8() === 0 ? null : { upTo: inner.u64(), key: dataKey(inner.bytes(DEK_BYTES), context.suite) }
  if (inner.remaining() !== 0) throw forged('goes on after its end')
  plain.fill(0)
  return { generation, key, members, previous, vouches }
}

function unbox(
  context: ValueContext,
  at: { readonly generation: number; readonly keyId: Uint8Array; readonly id: string; readonly box: Uint8Array },
  key: MemberKey,
): DataKey {
  const plain = openSealed(key, at.box)
  if (plain === null) {
    throw new EtcdLogError(
      'MEMBER_KEY_WRONG',
      'data key does not open with this box key; give the one that was admitted',
    )
  }
  // Any holder of the public key can create a box of any length.
  if (plain.length < DEK_BYTES) throw forged('holds a box that is too short')
  const found = dataKey(plain.slice(-DEK_BYTES), context.suite)
  const wanted = boxed(context, at.generation, at.id, found)
  const fits = equalBytes(plain, wanted) && equalBytes(found.idBytes, at.keyId)
  plain.fill(0)
  wanted.fill(0)
  if (!fits) throw forged('holds a box that was made for another place')
  return found
}

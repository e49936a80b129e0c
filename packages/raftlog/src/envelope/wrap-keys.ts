// Wraps the DEKs of an envelope in the KEK. The KEK encrypts only the newest DEK, and that DEK encrypts the older ones.

import { byteCursor, concatBytes, u8, u16, u32 } from '@leastwise/base'
import { RaftLogError } from '../errors.ts'
import { DEK_BYTES } from '../format/data-key.ts'
import { decodeKeyring, encodeKeyring, type KeyOwner, type Keyring, unwrapKey, wrapBoundKey } from '../keys/keyring.ts'
import type { KeyWrapper } from '../ports.ts'
import {
  checkVersion,
  type DataKey,
  type DataKeys,
  dataKeyOf,
  type EnvelopeContext,
  openRecord,
  sealRecord,
  VERSION,
  wipe,
} from './encrypt-record.ts'

// Specification: envelope
// - stored keys: `LWEK` ‖ version(1) = 1 ‖ length(2) ‖ a key ring of version 2 with the newest DEK ‖ a record with the
//   older DEKs, newest first. The ring's log id has the prefix `envelope` and a space. The record's info has no name.
const MAGIC = 0x4c57454b // "LWEK"

/** No log id has a space, so a log in files and an envelope never accept each other's key ring. */
const ownerOf = ({ clusterId, logId }: KeyOwner): KeyOwner => ({ clusterId, logId: `envelope ${logId}` })

export async function wrapKeys(context: EnvelopeContext, keys: DataKeys, wrapper: KeyWrapper): Promise<Uint8Array> {
  const [newest, ...older] = keys
  const deks = concatBytes(older.map(({ dek }) => dek))
  const sealed = sealRecord(context, newest, context.logPlace, deks)
  deks.fill(0)
  const ring = encodeKeyring(await wrapBoundKey(newest.dek, ownerOf(context), { wrapper, suite: context.suite }))
  return concatBytes([u32(MAGIC), u8(VERSION), u16(ring.length), ring, sealed])
}

export async function unwrapKeys(context: EnvelopeContext, stored: Uint8Array, wrapper: KeyWrapper): Promise<DataKeys> {
  const { ring, record } = decodeKeys(stored)
  const { dek } = await unwrapKey(ring, ring.current, wrapper, context.suite, ownerOf(context))
  const newest = dataKeyOf(context, dek)
  try {
    const deks = openRecord(context, [newest], context.logPlace, record)
    const cursor = byteCursor(deks, malformedKeys)
    const older: DataKey[] = []
    while (cursor.remaining() > 0) older.push(dataKeyOf(context, cursor.bytes(DEK_BYTES)))
    deks.fill(0)
    return [newest, ...older]
  } catch (cause) {
    wipe([newest])
    throw malformedKeys({ cause })
  }
}

/** Splits stored keys into the ring with the newest DEK, and the record with the older ones. */
export function decodeKeys(stored: Uint8Array): { readonly ring: Keyring; readonly record: Uint8Array } {
  const cursor = byteCursor(stored, malformedKeys)
  if (cursor.u32() !== MAGIC) throw malformedKeys()
  checkVersion(cursor.u8())
  const ring = decodeKeyring(cursor.bytes(cursor.u16()))
  if (ring.isBound !== true) throw malformedKeys()
  return { ring, record: cursor.bytes(cursor.remaining()) }
}

const malformedKeys = (options?: ErrorOptions): RaftLogError =>
  new RaftLogError('KEYS_MALFORMED', 'the keys are damaged, or not those of an envelope; restore a backup', options)

import type { KeyWrapper } from '@leastwise/raftlog'
import type { KeyPin, LogHead } from '@leastwise/raftlog-etcd'
import { ClusterError } from '../../../errors.ts'
import { decodePlain, encodePlain, fieldsIn } from '../../../storage/plain-data.ts'

/** What a manager keeps of its part in the shared log, in its key file; there the secret part is wrapped under its unlock key. */
export interface OwnMembership {
  /** Counts its box keys, from 1. */
  readonly number: number
  /** Secret part of its box key, 32 bytes. */
  readonly secretKey: Uint8Array
  /** The newest data key that it has seen; null until another manager has let it in. */
  readonly pin: KeyPin | null
  /** The newest entry that it has seen when it last wrote this; null before. */
  readonly head: LogHead | null
  /** How many logs it has taken on its operator's word, after it had refused them; left out for none. */
  readonly epoch?: number
}

/** Its name among the companions of the key file. */
export const MEMBERSHIP = 'etcd-member'

/** The key file authenticates what hosts keep in it and does not hide it: the secret part is wrapped here. */
export async function encodeMembership(
  { number, secretKey, pin, head, epoch }: OwnMembership,
  wrapper: KeyWrapper,
): Promise<Uint8Array> {
  return encodePlain({
    number,
    wrappedKey: await wrapper.wrap(secretKey),
    pin: pin === null ? null : { generation: pin.generation, mark: pin.mark },
    head: head === null ? null : { index: head.index, term: head.term, frames: head.frames, tag: head.tag },
    ...(epoch === undefined ? {} : { epoch }),
  })
}

const isPin = (value: unknown): value is KeyPin => fieldsIn(value, { generation: 'number', mark: 'string' }) !== null
const isHead = (value: unknown): value is LogHead =>
  fieldsIn(value, { index: 'bigint', term: 'bigint', frames: 'bigint', tag: 'bytes' }) !== null

/** A pin that was written by itself; null when there is none. */
export function decodePin(bytes: Uint8Array | null): KeyPin | null {
  const value = bytes === null ? null : decodePlain(bytes)
  return isPin(value) ? value : null
}

/** @throws {@link ClusterError} `JOURNAL_UNREADABLE` */
export async function decodeMembership(bytes: Uint8Array, wrapper: KeyWrapper): Promise<OwnMembership> {
  const { number, wrappedKey, pin, head, epoch } = Object(decodePlain(bytes)) as Readonly<Record<string, unknown>>
  const secretKey = wrappedKey instanceof Uint8Array ? await wrapper.unwrap(wrappedKey) : null
  if (
    typeof number === 'number' &&
    secretKey?.length === 32 &&
    (pin === null || isPin(pin)) &&
    (head === null || isHead(head)) &&
    (epoch === undefined || typeof epoch === 'number')
  )
    return { number, secretKey, pin, head, ...(epoch === undefined ? {} : { epoch }) }
  throw new ClusterError(
    'JOURNAL_UNREADABLE',
    'the key file does not say what part this manager has in the log; restore it from a backup',
  )
}

import { EtcdLogError } from '@leastwise/external/etcd/errors.ts'
import type { KeyValueStore } from '@leastwise/external/etcd/etcd.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'

/** The name of a client's store, for messages. */
export const storeNameOf = ({ storeName = 'the store' }: KeyValueStore): string => storeName

/** The error for a value that no authorized writer has written. */
export const damaged = (what: string): RaftLogError =>
  new RaftLogError(
    'RECORD_NOT_AUTHENTIC',
    `${what} is not authentic; find out who can write to the store, and restore it from a backup`,
  )

/** The refusal of a log that was newer before. */
export const rolledBack = (): EtcdLogError =>
  new EtcdLogError(
    'LOG_ROLLED_BACK',
    'the log is older than one that was seen before; the store was rolled back, restore its newest state',
  )

/** The refusal of what only a leader may do. */
export const leadsNoLonger = (): EtcdLogError =>
  new EtcdLogError('LEADERSHIP_LOST', 'this manager leads no longer; stop the work')

/** Whether a call may be made again: it had no answer, or asked for what etcd has forgotten. */
export const isPassing = (error: unknown): boolean =>
  error instanceof EtcdLogError && (error.code === 'ETCD_UNREACHABLE' || error.code === 'ETCD_COMPACTED')

const REFUSALS: ReadonlySet<string> = new Set(['ETCD_FULL', 'ETCD_REFUSED', 'ETCD_UNTRUSTED'])

/** Whether the store has refused a login or a request. */
export const isRefusal = (error: unknown): boolean => error instanceof EtcdLogError && REFUSALS.has(error.code)

/** The refusal where there is no log. */
export const missing = (): RaftLogError =>
  new RaftLogError(
    'LOG_MISSING',
    'there is no log of this cluster and id in the store; create it, or give the right ids',
  )

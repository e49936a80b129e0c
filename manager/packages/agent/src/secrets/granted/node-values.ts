import type { Clock } from '@leastwise/base'
import type { AnnounceNodeEvent } from '@leastwise/contract'
import type { GrantAccess } from './granted-files.ts'
import type { GrantedSecretStore, SealedGrants } from './granted-values.ts'

/** The granted values in the memory of the process that holds the session. */
export interface NodeValues extends Pick<GrantAccess, 'find' | 'received' | 'request'> {
  readonly held: GrantedSecretStore['held']
  /** Undefined on a node without a reader key. */
  readonly sealed: Pick<SealedGrants, 'addReaderKey' | 'refresh' | 'verify'> | undefined
  /** The manager's clock. */
  readonly clock: Clock
  /** Emits an event in the process for which the values are checked. */
  readonly announce: AnnounceNodeEvent
}

import type { Clock } from '@leastwise/base'
import type { Emit } from '@leastwise/storage/block/block-events.ts'
import type { BlockState } from '@leastwise/storage/state/commits/state-types.ts'
import type { CaMemory } from './ca-memory.ts'
import type { SecretsState, StoredEvent } from './secrets-state.ts'
import type { SecretsCa } from './secrets-types.ts'

/** What the parts of `openSecrets` share. */
export interface ServerParts {
  readonly ca: SecretsCa
  /** What the CA of this process knows without reading its store. */
  readonly memory: CaMemory
  /** The state of the secrets and their grants, with the calls that read and change its storage. */
  readonly stored: BlockState<SecretsState, StoredEvent>
  readonly clock: Clock
  /** Passes an audit event to the application. It is undefined if the application has given no `onEvent`. */
  readonly emit: Emit | undefined
  /** Aborts when the block closes. */
  readonly closing: AbortSignal
}

import type { TmpfsMount } from '@leastwise/secrets/node/tmpfs/tmpfs-mount.ts'
import type { ExchangeableMount } from '@leastwise/secrets/ports.ts'
import type { IsolationCapabilities } from '@leastwise/worker/isolation/isolation-capabilities.ts'

/** The file system on which tasks find their secret files. */
export type DeliveryMount = ExchangeableMount & Pick<TmpfsMount, 'remove' | 'root'>

export interface SecretDeliveryLocation {
  readonly mount: DeliveryMount
  /** The isolation that tasks can get on this mount. */
  readonly capabilities: IsolationCapabilities
  /** Whether the secrets lie on a disk, for development. Programs may then run without isolation. */
  readonly isForDevelopment?: boolean
}

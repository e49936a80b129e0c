import type { ExchangeableMount } from '@leastwise/secrets/internal'
import type { IsolationCapabilities, TmpfsMount } from '@leastwise/secrets/node/internal'

/** The file system on which tasks find their secret files. */
export type DeliveryMount = ExchangeableMount & Pick<TmpfsMount, 'remove' | 'root'>

export interface SecretDeliveryLocation {
  readonly mount: DeliveryMount
  /** The isolation that tasks can get on this mount. */
  readonly capabilities: IsolationCapabilities
  /** Whether the secrets lie on a disk, for development. Programs may then run without isolation. */
  readonly isForDevelopment?: boolean
}

import type { ExchangeableMount } from '@leastwise/secrets'
import type { IsolationCapabilities, TmpfsMount } from '@leastwise/secrets/node'

/** The file system on which tasks find their secret files. */
export type DeliveryMount = ExchangeableMount & Pick<TmpfsMount, 'remove' | 'root'>

export interface DeliveryPlace {
  readonly mount: DeliveryMount
  /** The isolation that tasks can get on this mount. */
  readonly capabilities: IsolationCapabilities
}

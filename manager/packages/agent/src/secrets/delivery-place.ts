import type { ExchangeableMount } from '@leastwise/secrets/internal'
import type { IsolationCapabilities, TmpfsMount } from '@leastwise/secrets/node/internal'

// The manual's table "levels of isolation":
//   level | needs | a task's secrets are hidden from
// - `namespace` | root, or user namespaces; util-linux | every other task
// - `uid` | root; util-linux | every other task: each task or service has a user of its own
// - `directory` | nothing | other users of the machine, but not other tasks of the worker. A task can also read the
//   files of the worker's user, and end the worker

/** The file system on which tasks find their secret files. */
export type DeliveryMount = ExchangeableMount & Pick<TmpfsMount, 'remove' | 'root'>

export interface SecretDeliveryLocation {
  readonly mount: DeliveryMount
  /** The isolation that tasks can get on this mount. */
  readonly capabilities: IsolationCapabilities
}

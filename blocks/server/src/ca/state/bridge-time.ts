// How long a chain leads back to the former root after a rotation: that of a server, and that of a service.

import { EVICTION_LIST_LIFETIME_MS } from '@leastwise/identity/eviction/lists/list-codec.ts'
import { MAX_RECOVERY_GRACE_MS } from '@leastwise/membership/recovery/recoveries.ts'

/** The longest grace period, because a restart may raise `graceMs`, and a day for the last worker to get a list. */
// Limit: time after a root rotation of `openCa` in which a worker that has missed it can return.
export const BRIDGE_MS: number = MAX_RECOVERY_GRACE_MS + EVICTION_LIST_LIFETIME_MS

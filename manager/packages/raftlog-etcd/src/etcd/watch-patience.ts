import type { KeyValueStore } from '@leastwise/external/etcd/etcd.ts'

/** A silent watch is not believed for longer: its key is read again. */
const RECHECK_MS = 15_000
/** The watch of a polling client cannot hang unnoticed, so it is believed for this many further polls. */
const TRUSTED_POLLS = 20

/** Returns how long a watch of this client may be silent before its key is read again. */
export const watchPatienceMs = ({ polling }: KeyValueStore): number =>
  RECHECK_MS + TRUSTED_POLLS * (polling?.intervalMs ?? 0)

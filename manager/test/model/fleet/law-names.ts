/** The names of the laws. `docs/contributing/tests.md` states each law. */
const SHARED_LAWS = ['eviction', 'identity', 'recovery', 'remedy', 'renewal'] as const
/** Only a node of the blocks has a task that runs all the time, and only their events are checked. */
export const LAWS_OF_BLOCKS = [...SHARED_LAWS, 'clean-events', 'logged-delivery', 'task'] as const
/** Only a cluster has proofs and `status`, and only its manager learns from the nodes. */
export const LAWS_OF_CLUSTER = [
  ...SHARED_LAWS,
  'lost-eviction',
  'proof-once',
  'proof-restart',
  'proof-time',
  'status',
] as const

/** The laws of `thefts.ts`, for the blocks. */
export const LAWS_OF_THEFTS = ['copy-noticed', 'lock-out'] as const

export type Law = (typeof LAWS_OF_THEFTS | typeof LAWS_OF_BLOCKS | typeof LAWS_OF_CLUSTER)[number]

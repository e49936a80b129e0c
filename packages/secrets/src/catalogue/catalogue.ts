import type { Decider } from '../ports.ts'
import { decide } from './catalogue-decide.ts'
import type { GivenCommand, SecretCatalogueEvent } from './catalogue-events.ts'
import type { SecretCatalogueState } from './catalogue-parts.ts'
import { evolve, initial } from './catalogue-state.ts'

/**
 * The state machine (a decider) that stores a cluster's secrets, and the grants that assign them to tasks.
 *
 * A secret reaches a task only through a grant, which names one task on one node. A secret cannot be removed while a
 * grant needs it.
 *
 * States are immutable and share their structure. So an older state stays valid, and a command does not copy the whole
 * state, however large the cluster is.
 */
export const secretCatalogue: Decider<SecretCatalogueState, GivenCommand, SecretCatalogueEvent> = {
  initial,
  decide,
  evolve,
}

import type { SteadyClock } from '@leastwise/contract'
import type { ManagerComponents } from '../../ports/components.ts'
import type { PresenceTracker } from '../../state/nodes/presence-tracker.ts'
import { createRollbackDetector, type DetectRollback } from '../detect-rollback.ts'
import { createEvictionLearner, type LearnEvictions } from './learn-evictions.ts'
import { type ManagerStarts, watchManagerStarts } from './manager-starts.ts'

/** The parts with which a restored manager learns from its nodes. */
export interface FleetLearning {
  readonly presence: Pick<PresenceTracker, 'fleet' | 'get' | 'seen' | 'startedAt'>
  readonly starts: ManagerStarts
  readonly learnEvictions: LearnEvictions
  readonly detectRollback: DetectRollback
}

interface LearningParts extends Pick<ManagerComponents, 'announce' | 'clusterId' | 'now' | 'sleep' | 'store'> {
  readonly presence: FleetLearning['presence']
  readonly clock: SteadyClock
}

export function createFleetLearning(parts: LearningParts, signal: AbortSignal): FleetLearning {
  const starts = watchManagerStarts(parts.clock)
  const detectRollback = createRollbackDetector(parts, starts.count)
  const learnEvictions = createEvictionLearner({ ...parts, starts, detectRollback, signal })
  return { presence: parts.presence, starts, detectRollback, learnEvictions }
}

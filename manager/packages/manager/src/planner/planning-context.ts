import type { CopyPlacer } from './placement.ts'
import type { ActualService, DesiredService, ServiceCopy, ServiceNode } from './plan-types.ts'

/** The data that all planning functions share while one plan is computed. */
export interface PlanningContext extends Omit<DesiredService, 'fallbackRevision'> {
  /** `returning` is a stopped update with a fallback. `revision` is then the fallback revision. */
  readonly update: ActualService['update'] | 'returning'
  readonly nodeOf: (copy: ServiceCopy) => ServiceNode | undefined
  readonly placement: CopyPlacer
  /** Returns the node on which a copy would start with a revision, if its task ended now. */
  readonly nextNodeOf: (copy: ServiceCopy, revision: number) => string
  /**
   * Whether `ms` milliseconds have passed since `at`. If not, the plan's `wakeAt` is set so that the caller plans again
   * by that time.
   */
  readonly hasPassed: (at: number | null, ms: number) => boolean
}

/** Returns the revision with which a copy starts next. Without a fallback, a copy keeps its own after a failed update. */
export const nextRevisionOf = (copy: ServiceCopy, { update, revision }: PlanningContext): number =>
  update === 'stopped' ? copy.revision : revision

/**
 * Returns the revisions with which a copy may start, the preferred one first. In a running update, a copy that has no
 * node for one revision starts with the other.
 */
export function listStartRevisions(copy: ServiceCopy, situation: PlanningContext): readonly [number, ...number[]] {
  const next = nextRevisionOf(copy, situation)
  if (situation.update !== 'running' || next === copy.revision) return [next]
  return copy.keepsRevision === true ? [copy.revision, next] : [next, copy.revision]
}

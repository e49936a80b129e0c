import type { Task } from '@leastwise/swarm'
import { ClusterError } from '../errors.ts'
import { COPY_FACTS_LABEL } from '../labels.ts'

/** What the manager knows about the copy of a service, and the worker does not. No fact gives the task a right. */
export interface CopyFacts {
  /** The ids of the volumes that hold the copy's data. The copy does not start without them. */
  readonly volumeIds?: readonly string[]
  /** Present if the copy belongs to an unfinished update: the revision to which that update can return. */
  readonly fallback?: number
  /** True if an earlier revision has pulled the same tag. The engine's stored image of that tag must then not run. */
  readonly mustPull?: true
  /** With `mustPull`, the digest that runs if the tag cannot be pulled. Absent for a restart, which asks for the pull. */
  readonly formerDigest?: string
}

/** @throws ClusterError `TASK_INVALID` if the label is not JSON. */
export function copyFactsOf({ container }: Task): CopyFacts {
  let given: Readonly<Record<string, unknown>>
  try {
    given = { ...(JSON.parse(container.labels[COPY_FACTS_LABEL] ?? '{}') as object) }
  } catch {
    throw new ClusterError('TASK_INVALID', `the label ${COPY_FACTS_LABEL} of the task is not JSON; update the manager`)
  }
  const { volumeIds, fallback, mustPull, formerDigest } = given
  return {
    ...(Array.isArray(volumeIds) ? { volumeIds: volumeIds.map(String) } : {}),
    ...(typeof fallback === 'number' ? { fallback } : {}),
    ...(mustPull === true ? { mustPull } : {}),
    ...(typeof formerDigest === 'string' && /^sha256:[\da-f]{64}$/.test(formerDigest) ? { formerDigest } : {}),
  }
}

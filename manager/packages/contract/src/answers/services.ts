import type { NodeLabels } from '../nodes/node-labels.ts'
import type { ListedTask, TaskAnswer } from './tasks.ts'

/** A service and its state. The fields that describe what the service runs are the same as the fields of a task. */
export interface ServiceAnswer
  extends Pick<
    TaskAnswer,
    | 'command'
    | 'env'
    | 'handler'
    | 'identity'
    | 'image'
    | 'secretSignal'
    | 'secrets'
    | 'spec'
    | 'stopGraceMs'
    | 'templates'
  > {
  readonly name: string
  /** The number of copies (tasks of the service) that should run. */
  readonly replicas: number
  /** The number of copies (tasks of the service) that run on connected nodes. */
  readonly running: number
  /**
   * - `settled`: exactly the wanted copies run.
   * - `changing`: copies are being started, moved or stopped.
   * - `updating`: the copies are being replaced, one by one.
   * - `update-stopped`: a new copy has failed. The copies run the former version, or return to it. With
   *   `pauseOnFailure`, each copy keeps its version.
   * - `waiting`: a copy has failed, is unhealthy, has no node, or cannot be created or prepared.
   */
  readonly state: 'changing' | 'settled' | 'update-stopped' | 'updating' | 'waiting'
  /**
   * Why the service is not `settled`. Absent if `state` already gives the whole reason. A `settled` service has a reason
   * only if a copy is newer than a restored backup.
   */
  readonly reason?: string
  readonly zone?: string
  readonly nodeId?: string
  /** The labels that the node of each copy must have. */
  readonly nodeLabels?: NodeLabels
  /**
   * The revision number of the service's task definition. The number changes whenever the running copies must be
   * replaced.
   */
  readonly revision: number
  /**
   * The digest that the tag of `image` has for this revision, as `sha256:HEX`. Absent until a worker has pulled the
   * image.
   */
  readonly imageDigest?: string
  /** The nodes whose volume holds data of the service. Absent if there are none. */
  readonly volumeNodeIds?: readonly string[]
  readonly lostAfterMs: number
  readonly monitorMs: number
  readonly restartOnSecretChange: boolean
  /** Present if a failed update pauses, and does not return to the former version. */
  readonly pauseOnFailure?: true
  readonly createdAt: number
  readonly updatedAt: number
}

/** A service with its tasks. */
export interface ServiceDetails extends ServiceAnswer {
  /** The task of each copy (replica) of the service, in the order of the copies. A copy without a task is left out. */
  readonly tasks: readonly ListedTask[]
  /** The last three ended tasks of each copy (replica) of the service, the oldest first. */
  readonly endedTasks: readonly ListedTask[]
}

import type { ListedTask, TaskAnswer } from './tasks.ts'

/** A service and its state. The fields of its work are those of its tasks. */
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
  /** The number of copies that should run. */
  readonly replicas: number
  /** The number of copies that run on connected nodes. */
  readonly running: number
  /**
   * - `settled`: exactly the wanted copies run.
   * - `changing`: copies are being started, moved or stopped.
   * - `updating`: the copies are being replaced, one by one.
   * - `update-stopped`: a new copy has failed, and the others stay as they are.
   * - `waiting`: a copy has failed, has no node, or cannot be created.
   */
  readonly state: 'changing' | 'settled' | 'update-stopped' | 'updating' | 'waiting'
  /** Why the service is not settled, if there is more to say than its state. */
  readonly reason?: string
  readonly zone?: string
  readonly nodeId?: string
  /** A number for what the copies should run. It changes whenever they have to be replaced. */
  readonly revision: number
  readonly lostAfterMs: number
  readonly monitorMs: number
  readonly restartOnSecretChange: boolean
  readonly createdAt: number
  readonly updatedAt: number
}

/** A service with its tasks. */
export interface ServiceDetails extends ServiceAnswer {
  /** The task of each copy that has one, in the order of the copies. */
  readonly tasks: readonly ListedTask[]
  /** The last three ended tasks of each copy, the oldest first. */
  readonly endedTasks: readonly ListedTask[]
}

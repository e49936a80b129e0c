import type { Secret } from '../secret.ts'

/**
 * The fields of a task that this package uses: its id, and the ids of the secrets that it needs. An application's task
 * type can have more fields.
 */
export interface AssignedTask {
  readonly id: string
  readonly secretIds: readonly string[]
}

/** A secret that is assigned to a node. The creator of the assignments owns `value`, so a receiver must copy it. */
export interface AssignedSecret {
  readonly id: string
  readonly name: string
  readonly value: Secret
  /** The version of the value. It is absent if the manager does not support versions. */
  readonly valueVersion?: number
  /** Tells the secret from a removed one with the same id, whose versions no longer count. */
  readonly createdAt?: number
}

/** Everything that is assigned to one node: its tasks, and exactly the secrets that those tasks need. */
export interface Assignments<Task extends AssignedTask> {
  readonly secrets: readonly AssignedSecret[]
  readonly tasks: readonly Task[]
}

import type { SecretVersion } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { Reach } from '@leastwise/secrets/catalogue/reach.ts'
import type { Grantee } from '../secrets/grantee.ts'
import type { Condition } from './condition.ts'

export interface SecretAnswer extends Reach {
  readonly id: string
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  readonly createdAt: number
  readonly updatedAt: number
  /** The version of the value that tasks get. It starts at 1, and increases with each change of the value. */
  readonly valueVersion: number
  readonly sizeBytes: number
  readonly users: readonly string[]
  /** Present if managers cannot read the value. `sizeBytes` is then the size of the encrypted file. */
  readonly sealed?: true
  /** In the answer to a change of a sealed secret: the former version whose value is back, as after a rollback. */
  readonly from?: number
  /** The zones and nodes to which the secret is granted. Absent if there are none. */
  readonly grants?: readonly Grantee[]
}

/** A party that can read a secret, with the reason. */
export type SecretReader = {
  readonly why: string
} /** `token`, `join-rule` and `source` stand for anybody with that token, a JWT for that rule, or access to that path. */ & (
  | {
      readonly kind: 'join-rule' | 'manager' | 'node' | 'operator' | 'service' | 'source' | 'token'
      readonly id: string
    }
  | { readonly kind: 'task'; readonly id: string; readonly nodeId: string }
  /**
   * A group of workers that have a grant for the secret, or could get a task with the secret. The group is all workers
   * of one zone, or all workers without a zone.
   */
  | { readonly kind: 'workers'; readonly zone?: string; readonly count: number }
)

export interface SecretExplained {
  readonly name: string
  /** Present if managers cannot read the value. */
  readonly sealed?: true
  readonly readers: readonly SecretReader[]
}

/**
 * One thing to replace or to check after a break-in, a restore, or the retirement of a manager.
 */
export interface RadiusStep {
  readonly kind:
    | 'grant'
    | 'identity'
    | 'join-rule'
    | 'lock'
    | 'node'
    | 'operator'
    | 'own-state'
    | 'reader-key'
    | 'removed-secret'
    | 'root'
    | 'secret'
    | 'service'
    | 'setting'
    | 'source'
    | 'task'
    | 'task-identity'
    | 'token'
    | 'verifier'
  /** The id or name of the thing, or `all`. */
  readonly id: string
  readonly why: string
  /**
   * The command that replaces a credential, or that shows what you must check, as a list of arguments. It is empty for
   * a sealed secret that needs no change.
   */
  readonly command: readonly string[]
  readonly done?: true
}

export interface BlastRadiusAnswer {
  readonly id: string
  /** The steps to take, the most urgent first. */
  readonly steps: readonly RadiusStep[]
}

/**
 * A version of a secret, with the tasks that use the secret now.
 *
 * A task has "taken up" a version when the task is known to use it. That moment depends on how the task reads the
 * secret:
 *
 * - a file or a template, in a command: when the program has got its signal.
 * - a variable: never.
 * - `task.secrets.watch`, of the secret or a template: when each loop that watches the secret or template asks for the
 *   next value.
 * - `task.secret`: when the function has read the secret again, from each file that the function had read before.
 * - `task.spawn`: when a program was started with the version, and each older program has ended or has received the
 *   signal.
 *
 * If a task reads the secret in several ways, each way must have the version. If a function watches a secret, the
 * function's earlier reads are ignored. Programs that the function started without a signal are ignored too.
 *
 * After a rollback, the former version is `retired`, and a newer version has its value.
 */
export interface VersionHolders extends SecretVersion {
  /** The ids of the tasks that should have this version, and of the nodes that read the secret through a grant. */
  readonly granted: readonly string[]
  /** The ids of the tasks and nodes that have this version, according to the reports of nodes. */
  readonly held: readonly string[]
  /** The ids of the tasks and nodes in `held` that are known to use this version. */
  readonly taken: readonly string[]
}

/** A secret with the tasks that have each version. */
export interface SecretDetails extends SecretAnswer {
  readonly versions: readonly VersionHolders[]
  /** The health conditions (current problems) of the secret, such as a stale value. */
  readonly conditions?: readonly Condition[]
}

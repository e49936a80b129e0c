import type { SecretVersion } from '@leastwise/secrets/catalogue/catalogue-queries.ts'

/** The progress of a secret's rotation. */
export interface SecretRotationStage {
  /**
   * The current step of the rotation. At `offered`, tasks get `version` in addition to the version that they use. At
   * `switched`, tasks must use `version`.
   */
  readonly step: 'offered' | 'switched'
  /** The version that remains after the rotation. The version `former` is then erased. */
  readonly version: number
  readonly former: number
  /** True if the rotation is being undone. `version` then has the value from before the rotation. */
  readonly isBack: boolean
}

/**
 * Returns the version that first had the value of `version`. A rollback copies an earlier value into a new version, so
 * the function follows these copies. Returns `version` itself if there was no rollback.
 */
export function findFirstVersionWithSameValue(versions: readonly SecretVersion[], version: number): number {
  const from = versions.find(({ valueVersion }) => valueVersion === version)?.from
  return from === undefined ? version : findFirstVersionWithSameValue(versions, from)
}

/**
 * Returns the stage of a secret's rotation; null if the secret is not being rotated. `isBack` is derived from the
 * stored versions: it is true if the current version is a copy of a value that is older than the previous version's
 * value.
 */
export function findSecretRotationStage(versions: readonly SecretVersion[]): SecretRotationStage | null {
  const numberOf = (wanted: SecretVersion['state']): number | null =>
    versions.find(({ state }) => state === wanted)?.valueVersion ?? null
  const [next, current, previous] = [numberOf('next'), numberOf('current') ?? 0, numberOf('previous')]
  if (next !== null) return { step: 'offered', version: next, former: current, isBack: false }
  if (previous === null) return null
  const isBack = findFirstVersionWithSameValue(versions, current) < findFirstVersionWithSameValue(versions, previous)
  return { step: 'switched', version: current, former: previous, isBack }
}

/**
 * If the last change of a secret was undone, returns the number of the version that was erased as a result. Otherwise
 * returns null.
 *
 * @param versions - Sorted with the newest first.
 */
export function findUndoneVersion([newest, before]: readonly SecretVersion[]): number | null {
  if (newest?.state === 'retired') return newest.valueVersion
  const isUndone = newest?.from !== undefined && before?.state === 'retired' && newest.from !== before.valueVersion
  return isUndone ? before.valueVersion : null
}

/** A task or a node that a step of a rotation waits for. */
export interface ReaderAwaitedByRotation {
  readonly taskId: string
  readonly nodeId: string
  /** Present if a node reads the secret without a task. `taskId` is then the id of the node. */
  readonly isNode?: true
  /**
   * True if the task has received the value, but has not confirmed that it uses the value. The task may already be
   * using the value.
   */
  readonly hasIt: boolean
  /**
   * Present if an environment variable of the task holds the value that the rotation replaces. A variable cannot change
   * while the task runs.
   */
  readonly inVariable?: true
  /** The reason why the node does not deliver the value to the task. */
  readonly refused?: string
  /** Present with `refused` if the task has received the value, and depends on a signal to use it. */
  readonly missesSignal?: true
}

/** A rotation in progress. The secret has two valid values until the rotation ends. */
export interface SecretRotation extends SecretRotationStage {
  readonly waitsFor: readonly ReaderAwaitedByRotation[]
}

/** How a rotation has ended. */
export interface RotationEnd {
  /** The value that tasks have now. The other value is erased. */
  readonly value: 'former' | 'new'
  /**
   * The ids of the tasks and nodes that have the value but did not confirm that they use the value. The list is empty
   * unless the rotation ended with `continue`.
   */
  readonly unconfirmed: readonly string[]
}

/**
 * Options for the rotation of a secret.
 *
 * If a rotation is continued before tasks have switched to the new value, `change` runs again with another new value.
 * After the switch, `continue` does not wait for tasks that have received the value but have not confirmed using it.
 * For a task that has the value in its files but keeps the other one, as in a variable, it waits only ten seconds.
 * The command `secret rotate` names those tasks in its last line.
 *
 * Once a rotation is being undone, its direction no longer changes. Another `back` waits for the tasks again, and
 * `continue` ends the rotation with the old value. The manager's log stores the step and the direction. So if the
 * command was killed, you can repeat it, also on another manager.
 *
 * `rotation.value` of the answer says which value tasks have, `new` or `former`. The command prints that result in its
 * last line. If standard input stays open, the command reports after two seconds that it is waiting for input.
 */
export interface RotateSecret<Value extends string | Uint8Array = string> {
  /**
   * Makes the new value valid at the secret's source, in addition to the former value. This function is required until
   * tasks have switched to the new value. The function is called again if the rotation is continued before that switch.
   */
  readonly change?: (news: { readonly next: Value; readonly signal: AbortSignal }) => Promise<void>
  /** The new value. The default is a random string of 25 letters and digits. */
  readonly value?: Value
  /**
   * Selects how to finish a rotation that has stopped. `back` undoes the rotation. `continue` keeps the current
   * direction, so after an earlier `back` it continues to undo the rotation.
   */
  readonly unfinished?: 'back' | 'continue'
  readonly signal?: AbortSignal
}

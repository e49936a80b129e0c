import type { SecretVersion } from '@leastwise/secrets'

/** How far the rotation of a secret has come. */
export interface RotationStage {
  /** `offered`: tasks are to have `version` beside the one that they use. `switched`: they are to use it. */
  readonly step: 'offered' | 'switched'
  /** The version that is to stay, and the one that is to go. */
  readonly version: number
  readonly former: number
  /** The rotation goes back: `version` has the value from before the rotation. */
  readonly isBack: boolean
}

/** The version whose value came to `version` by rollbacks; `version` itself if there was no rollback. */
export function originOf(versions: readonly SecretVersion[], version: number): number {
  const from = versions.find(({ valueVersion }) => valueVersion === version)?.from
  return from === undefined ? version : originOf(versions, from)
}

/**
 * The stage of a rotation; null if the secret is not being rotated. The stored versions hold the direction too: a
 * rotation goes back by a version that names an older one as its origin.
 */
export function stageOf(versions: readonly SecretVersion[]): RotationStage | null {
  const numberOf = (wanted: SecretVersion['state']): number | null =>
    versions.find(({ state }) => state === wanted)?.valueVersion ?? null
  const [next, current, previous] = [numberOf('next'), numberOf('current') ?? 0, numberOf('previous')]
  if (next !== null) return { step: 'offered', version: next, former: current, isBack: false }
  if (previous === null) return null
  const isBack = originOf(versions, current) < originOf(versions, previous)
  return { step: 'switched', version: current, former: previous, isBack }
}

/** The erased version, if the last change of a secret was undone; else null. @param versions - The newest first. */
export function undoneVersion([newest, before]: readonly SecretVersion[]): number | null {
  if (newest?.state === 'retired') return newest.valueVersion
  const isUndone = newest?.from !== undefined && before?.state === 'retired' && newest.from !== before.valueVersion
  return isUndone ? before.valueVersion : null
}

/** A task or a node that a step of a rotation waits for. */
export interface AwaitedReader {
  readonly taskId: string
  readonly nodeId: string
  /** The node reads the secret without a task. `taskId` is then the id of the node. */
  readonly isNode?: true
  /** The task has the value and may be using it, but has not said so. */
  readonly hasIt: boolean
  /** The task has the other value in a variable, which cannot change while it runs. */
  readonly inVariable?: true
  /** Why the node holds the value back from the task. */
  readonly refused?: string
}

/** A secret with two valid values. */
export interface SecretRotation extends RotationStage {
  readonly waitsFor: readonly AwaitedReader[]
}

/** How a rotation has ended. */
export interface RotationEnd {
  /** The value that tasks have now. The other one is erased. */
  readonly value: 'former' | 'new'
  /** Ids of the tasks and nodes that have the value and did not say that they use it. Only `continue` ends with any. */
  readonly unconfirmed: readonly string[]
}

/**
 * How a secret is rotated.
 *
 * A rotation that goes back keeps that direction: another `back` waits again, and `continue` ends it with the old
 * value. The manager's log holds step and direction, so you can repeat a command that was killed, also at another
 * manager. `rotation.value` of the answer says which value tasks have, `new` or `former`. The command prints it in its
 * last line. If its standard input stays open, the command says after two seconds that it waits.
 */
export interface RotateSecret<Value extends string | Uint8Array = string> {
  /** Makes the new value valid at its source, beside the former one. Needed until the rotation has switched; called again if it continues before that. */
  readonly change?: (news: { readonly next: Value; readonly signal: AbortSignal }) => Promise<void>
  /** 25 letters and digits are drawn unless given. */
  readonly value?: Value
  /** What to do with a rotation that has stopped. `continue` keeps its direction, also after `back`. */
  readonly unfinished?: 'back' | 'continue'
  readonly signal?: AbortSignal
}

import { lookUpEntry } from '@leastwise/base'
import {
  findFirstVersionWithSameValue,
  findSecretRotationStage,
  type ReaderAwaitedByRotation,
  type SecretRotation,
  type VersionHolders,
} from '@leastwise/contract'
import {
  grantOf,
  inspectSecret,
  type SecretVersion,
  secretVersions,
} from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import { activeNodeReadersOf } from '../state/parts/secrets/grant-book.ts'
import { type HeldVersion, heldSecretStateOf, type Refusal } from '../state/parts/secrets/holdings.ts'
import { heldSecretKey } from '../state/parts/secrets/receipt-book.ts'
import { findSecretUses } from '../state/parts/secrets/secret-uses.ts'
import { findTask } from '../state/parts/tasks/task-list.ts'

interface SecretConsumer {
  /** The task's id, or the node's id if the node reads the secret without a task. */
  readonly taskId: string
  readonly nodeId: string
  readonly isNode?: true
  /** The versions that the task has pinned. */
  readonly pins: readonly number[]
  readonly follows: boolean
  readonly has: (version: number) => 'held' | 'taken' | null
  readonly refusals: readonly Refusal[]
}

const createVersionStatusLookup =
  (held: readonly HeldVersion[]): SecretConsumer['has'] =>
  (version) => {
    const ones = held.filter((one) => one.version === version)
    return ones.length === 0 ? null : ones.some(({ takenAt }) => takenAt !== undefined) ? 'taken' : 'held'
  }

/**
 * Returns the tasks and nodes that use a secret now. A node that has a grant but has not asked for the secret is not
 * included.
 */
function listSecretConsumers({ secrets, receipts, grants }: ClusterState, id: string): readonly SecretConsumer[] {
  const nodes = activeNodeReadersOf(grants, id).map(
    ({ nodeId, holding }): SecretConsumer => ({
      taskId: nodeId,
      nodeId,
      isNode: true,
      pins: [],
      follows: true,
      refusals: [],
      has: createVersionStatusLookup(holding.held),
    }),
  )
  const tasks = (inspectSecret(secrets, id)?.users ?? []).map(({ taskId, nodeId }) => {
    const references = grantOf(secrets, taskId)?.references.filter(({ secretId }) => secretId === id) ?? []
    const task = lookUpEntry(receipts.tasks, taskId)
    const held = [false, true].flatMap((pinned) => heldSecretStateOf(task, heldSecretKey(id, pinned)).held)
    return {
      taskId,
      nodeId,
      pins: references.flatMap(({ version }) => version ?? []),
      follows: references.some(({ version }) => version === undefined),
      refusals: heldSecretStateOf(task, heldSecretKey(id, false)).refusals ?? [],
      has: createVersionStatusLookup(held),
    }
  })
  return [...tasks, ...nodes]
}

const VALID_VERSION_STATES: ReadonlySet<SecretVersion['state']> = new Set(['current', 'next', 'previous'])

/**
 * Lists the versions of a secret, the newest first. Each version lists the tasks that should receive the version, the
 * tasks that have received it, and the tasks that use it.
 */
export function listVersionHolders(state: ClusterState, id: string): readonly VersionHolders[] {
  const users = listSecretConsumers(state, id)
  return secretVersions(state.secrets, id).map((version) => {
    const { valueVersion } = version
    const idsOf = (isMeant: (user: SecretConsumer) => boolean): readonly string[] =>
      users.filter(isMeant).map(({ taskId }) => taskId)
    return {
      ...version,
      granted: idsOf(
        ({ pins, follows }) => pins.includes(valueVersion) || (follows && VALID_VERSION_STATES.has(version.state)),
      ),
      held: idsOf(({ has }) => has(valueVersion) !== null),
      taken: idsOf(({ has }) => has(valueVersion) === 'taken'),
    }
  })
}

/**
 * Returns the progress of a secret's rotation; null if the secret is not being rotated. The progress is derived from
 * the versions and from the reports of nodes, so any manager can continue a rotation.
 */
export function computeSecretRotationProgress(state: ClusterState, id: string): SecretRotation | null {
  const versions = secretVersions(state.secrets, id)
  const stage = findSecretRotationStage(versions)
  if (stage === null) return null
  const { step, version } = stage
  const origin = findFirstVersionWithSameValue(versions, version)
  const sameValue = versions.flatMap(({ valueVersion }) =>
    findFirstVersionWithSameValue(versions, valueVersion) === origin ? valueVersion : [],
  )
  const waitsFor = listSecretConsumers(state, id).flatMap(
    ({ taskId, nodeId, isNode, follows, has, refusals }): readonly ReaderAwaitedByRotation[] => {
      if (!follows) return []
      const waiting = { taskId, nodeId, hasIt: false, ...(isNode === undefined ? {} : { isNode }) }
      const refusal = refusals.find((one) => one.version === version)
      if (refusal !== undefined) {
        const isUntold = has(version) !== null && findTask(state.tasks, taskId)?.secretSignal !== undefined
        return [{ ...waiting, refused: refusal.reason, ...(isUntold ? { missesSignal: true } : {}) }]
      }
      if (has(version) === null) return [waiting]
      if (step === 'offered' || has(version) === 'taken') return []
      if (findSecretUses(findTask(state.tasks, taskId), id).variables.length === 0) return [{ ...waiting, hasIt: true }]
      // If a rotation is undone, an environment variable from before the rotation already has the right value.
      return sameValue.some((one) => has(one) === 'taken') ? [] : [{ ...waiting, inVariable: true }]
    },
  )
  return { ...stage, waitsFor }
}

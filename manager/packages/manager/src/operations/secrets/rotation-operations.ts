import {
  ClusterError,
  findFirstVersionWithSameValue,
  followSecretRotation,
  offerSecretValue,
  switchSecretValue,
} from '@leastwise/contract'
import { secretVersions } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { checkSealing } from '../../secrets/check-sealing.ts'
import { findSecret } from '../../secrets/find-secret.ts'
import { newestSecretVersionOf } from '../../secrets/node-readers.ts'
import { computeSecretRotationProgress } from '../../secrets/secret-holders.ts'
import { checkNotFromSource } from '../../secrets/sources/sourced-secrets.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { activeNodeReadersOf } from '../../state/parts/secrets/grant-book.ts'
import { findTask } from '../../state/parts/tasks/task-list.ts'
import { minNextVersionOf } from '../../state/restores/last-restore.ts'
import { wordedError } from '../../state/wording/error-wording.ts'
import { mention, say } from '../../state/wording/wording.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import type { OperationContext } from '../operation-context.ts'

type SecretsStateCommand = Extract<ClusterCommand, { readonly part: 'secrets' }>['command']

/**
 * The pause between two checks of a secret's rotation, for each task that uses the secret. Every report of a task
 * triggers a check that scans all these tasks. With this value, the total pause is ten times as long as that scan.
 */
const ROTATION_CHECK_PAUSE_PER_TASK_MS = 0.05

/**
 * Refuses a rotation if a task is pinned to the secret's current version. That task would block the last step of the
 * rotation. By then, the value at the secret's source would already have changed.
 */
function checkNoTaskPinsCurrentVersion(state: ClusterState, id: string): void {
  const { users, valueVersion } = findSecret(state, id)
  const versions = secretVersions(state.secrets, id)
  const pinning = users.find(({ taskId }) =>
    (findTask(state.tasks, taskId)?.secrets ?? []).some(
      ({ secretId, version }) =>
        secretId === id &&
        version !== undefined &&
        findFirstVersionWithSameValue(versions, version) === findFirstVersionWithSameValue(versions, valueVersion),
    ),
  )
  if (pinning === undefined) return
  throw wordedError(
    SecretsError,
    'SECRET_IN_USE',
    say`task ${mention('task', pinning.taskId)} has pinned the present value, which a rotation erases; end the task first`,
  )
}

/** The operations that `rotateSecret` calls. */
export function createSecretRotationHandlers({ store, now, sleep }: OperationContext): readonly OperationHandler[] {
  const change = async (given: string, plan: (id: string, state: ClusterState) => readonly SecretsStateCommand[]) => {
    await store.commit((state) =>
      plan(findSecret(state, given).id, state).map((command) => ({ part: 'secrets', command })),
    )
    return {}
  }
  return [
    defineHandler(followSecretRotation, ({ secret }) => {
      const { id, users } = findSecret(store.state(), secret)
      const pauseMs =
        ROTATION_CHECK_PAUSE_PER_TASK_MS * (users.length + activeNodeReadersOf(store.state().grants, id).length)
      return async function* (signal) {
        let said = ''
        for await (const state of store.watch({ signal })) {
          const rotation = computeSecretRotationProgress(state, id)
          const saying = JSON.stringify(rotation)
          if (saying !== said) yield rotation
          said = saying
          if (pauseMs >= 1) await sleep(pauseMs, { signal })
        }
      }
    }),
    defineHandler(offerSecretValue, async ({ secret, value, replaced, isSealed }) => {
      let version = 0
      await change(secret, (id, state) => {
        checkNotFromSource(findSecret(state, id))
        checkSealing(state, id, isSealed)
        checkNoTaskPinsCurrentVersion(state, id)
        const offered = computeSecretRotationProgress(state, id)
        // A second rotation is refused while another one is in progress. Otherwise each rotation would make a different
        // value valid at the secret's source.
        if (offered !== null && offered.version !== replaced)
          throw new ClusterError(
            'ROTATION_UNFINISHED',
            'another caller is rotating the secret; wait for the end, or look at its versions',
          )
        const update = { type: 'update', id, value, next: true, now: now() } as const
        version = Math.max(newestSecretVersionOf(state, id) + 1, minNextVersionOf(state, id, update.now))
        return offered?.step === 'offered'
          ? [{ type: 'retire', id, valueVersion: offered.version, now: now() }, update]
          : [update]
      })
      return { version }
    }),
    defineHandler(
      switchSecretValue,
      async ({ secret, version: valueVersion }) =>
        await change(secret, (id) => [{ type: 'switch', id, valueVersion, now: now() }]),
    ),
  ]
}

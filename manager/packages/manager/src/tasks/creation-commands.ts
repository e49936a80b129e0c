import { findSecret } from '../secrets/find-secret.ts'
import type { FetchedTaskSecrets } from '../secrets/sources/take-values.ts'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import { isSealedSecret } from '../state/parts/secrets/sealed-secrets.ts'
import type { TaskRecord } from '../state/parts/tasks/task-list.ts'
import { resolveSkippedVersion } from '../state/restores/last-restore.ts'
import { resolveTaskIdentityNames } from './identities/task-names.ts'
import type { ParsedTask } from './parse-task.ts'

/**
 * Returns the commands that create a task and grant its secrets.
 *
 * @param own - The values that were fetched for the task's references to `SOURCE:PATH`.
 * @throws ClusterError `NOT_FOUND` if a secret does not exist; the errors of `resolveTaskIdentityNames`.
 */
export function buildTaskCreationCommands(
  state: ClusterState,
  {
    references,
    ...task
  }: ParsedTask &
    Pick<TaskRecord, 'copyFacts' | 'id' | 'imageDigest' | 'isPreparation' | 'key' | 'nodeId' | 'slot'> & {
      readonly now: number
    },
  own?: FetchedTaskSecrets,
): readonly ClusterCommand[] {
  const { id: taskId, nodeId, service, now } = task
  resolveTaskIdentityNames(state, task)
  const secrets = references.map((asked) => {
    const { source, from: _, ...reference } = asked
    const secret = own?.secretOf(asked) ?? findSecret(state, source, reference.target)
    const { version } = reference
    const pin = version === undefined ? {} : { version: resolveSkippedVersion(state.secrets, secret.id, version) }
    return { secretId: secret.id, name: secret.name, ...reference, ...pin }
  })
  const grant = {
    taskId,
    nodeId,
    now,
    references: secrets.map(({ name: _, isModeGiven: _given, ...reference }) => reference),
  }
  const marked = secrets.map((one) => (isSealedSecret(state, one.secretId) ? { ...one, isSealed: true as const } : one))
  return [
    ...(own?.creations(state, nodeId) ?? []),
    { part: 'secrets', command: { type: 'grant', ...grant, ...(service === undefined ? {} : { service }) } },
    { part: 'tasks', command: { type: 'run', ...task, secrets: marked } },
  ]
}

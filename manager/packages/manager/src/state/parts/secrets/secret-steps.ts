import { valuesOfMap } from '@leastwise/base'
import type { RadiusStep } from '@leastwise/contract'
import { type Membership, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import {
  inspectSecret,
  listSecrets,
  type SecretSummary,
  secretVersions,
} from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { SecretCatalogueState } from '@leastwise/secrets/catalogue/catalogue-state.ts'
import type { BreakIn } from '../../incidents/incident.ts'
import { mention, say, verbatim, type Wording, withWhy } from '../../wording/wording.ts'
import { tasksOnNode } from '../tasks/task-records.ts'
import { findGrantForNode } from './grant-book.ts'
import { listStoredReceipts } from './receipt-book.ts'
import { isSealedSecret, type SealedSecretIds } from './sealed-secrets.ts'
import { findSecretsExposedToNode, type SecretDeliveries } from './secret-exposure.ts'
import { LEASE_LABEL, SOURCE_PATH_LABEL, TASK_LABEL } from './source-labels.ts'

export type SecretNeighbours = SecretDeliveries & { readonly membership: Membership; readonly sealed: SealedSecretIds }

export const isSecretRotating = (secrets: SecretCatalogueState, id: string): boolean =>
  secretVersions(secrets, id).some(({ state }) => state === 'next' || state === 'previous')

/** The stored name of a value from a source for one task. Another delivery of that value names the source. */
const NAME_OF_VALUE_FOR_ONE_TASK = /^[0-9a-z]{25}\.\d+$/
const SHOW_RECEIPTS = ['secret', 'receipts']

const toSourceStep = (from: string, why: Wording): RadiusStep =>
  withWhy({ kind: 'source', id: from, command: SHOW_RECEIPTS }, say`${why}; change it at the source`)

/** `secret update` is advised only where the manager accepts it. */
function toSecretStep(secrets: SecretCatalogueState, { id, name, labels }: SecretSummary, why: Wording): RadiusStep {
  const step = (verb: string, advice = ''): RadiusStep =>
    withWhy({ kind: 'secret', id: name, command: ['secret', verb, name] }, say`${why}${verbatim(advice)}`)
  const from = labels[SOURCE_PATH_LABEL]
  if (from === undefined)
    return isSecretRotating(secrets, id) ? step('versions', '; end its rotation, and then update it') : step('update')
  if (labels[LEASE_LABEL] !== undefined) return step('inspect', `; revoke its lease at the source ${from}`)
  return labels[TASK_LABEL] === undefined
    ? step('inspect', `; change it at the source ${from}`)
    : toSourceStep(from, why)
}

/** Yields each recorded delivery to a node. For a manager, these are the deliveries to all nodes. */
function* listDeliveries({ cluster, nodeId, isManager }: BreakIn<SecretDeliveries>) {
  for (const receipt of listStoredReceipts(cluster.receipts)) if (isManager || receipt.nodeId === nodeId) yield receipt
  for (const task of valuesOfMap(isManager ? cluster.tasks.byId : tasksOnNode(cluster.tasks, nodeId)))
    for (const { secretId, name } of task.secrets) yield { secretId, secret: name, taskId: task.id }
}

/** A value that has left the cluster can still be valid in the system that accepts it. */
function* listStepsForRemovedValues(breakIn: BreakIn<SecretDeliveries>): Generator<RadiusStep> {
  // A new secret of the same name counts as a change of the value.
  const names = new Set(listSecrets(breakIn.cluster.secrets).map(({ name }) => name.toLowerCase()))
  for (const { secretId, secret: name, taskId } of listDeliveries(breakIn)) {
    if (inspectSecret(breakIn.cluster.secrets, secretId) !== null || names.has(name.toLowerCase())) continue
    const why = breakIn.isManager
      ? say`a manager may have read it`
      : say`${taskId === undefined ? say`the node` : say`task ${mention('task', taskId)}`} had it`
    // A delivery names a value from a source as `SOURCE:PATH`. The name of a secret has no colon.
    if (name.includes(':')) yield toSourceStep(name, why)
    else if (!NAME_OF_VALUE_FOR_ONE_TASK.test(name))
      yield withWhy(
        { kind: 'removed-secret', id: name, command: SHOW_RECEIPTS },
        say`${why}; change the value wherever it is still accepted`,
      )
  }
}

/** Lists the plain values that must be changed after a break-in, each once. */
export function listSecretSteps(breakIn: BreakIn<SecretNeighbours>): readonly RadiusStep[] {
  const { cluster, nodeId, isManager } = breakIn
  const reached = findSecretsExposedToNode(cluster, nodeId)
  const node = nodeOf(cluster.membership, nodeId)
  const stored = listSecrets(cluster.secrets).flatMap((secret) => {
    if (isSealedSecret(cluster, secret.id)) return []
    const isGranted = node !== null && findGrantForNode(cluster.grants, secret.id, node) !== null
    const why =
      reached.get(secret.id) ??
      (isGranted ? say`a thief of its key can ask for it` : undefined) ??
      (isManager ? say`a manager can read every secret` : undefined)
    return why === undefined ? [] : toSecretStep(cluster.secrets, secret, why)
  })
  const steps = [...listStepsForRemovedValues(breakIn), ...stored]
  return [...new Map(steps.map((step) => [`${step.kind} ${step.id}`, step])).values()]
}

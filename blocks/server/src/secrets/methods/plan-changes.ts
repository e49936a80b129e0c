// Decides what each call of `openSecrets` stores, and which audit events follow. A plan writes nothing, and throws to
// refuse its call. The catalogue checks each command too: it refuses a grant outside a secret's zones or services, and
// the removal of a secret in use.
//
// The catalogue is the decider of the secrets and their grants. `findNode` returns null for a node that the CA lacks,
// and undefined if the CA was not asked. The `users` of a secret are the tasks to which it is granted.

import { randomUUID } from 'node:crypto'
import type { SecretCatalogueCommand } from '@leastwise/secrets/catalogue/catalogue-commands.ts'
import { grantOf, type SecretDetails, secretByName } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { SecretCatalogueState } from '@leastwise/secrets/catalogue/catalogue-state.ts'
import { neededBy } from '@leastwise/secrets/catalogue/decide-values.ts'
import { allowsService, type Reach, reachOf } from '@leastwise/secrets/catalogue/reach.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { DEFAULT_FILE_MODE } from '@leastwise/secrets/reference.ts'
import type { ServiceTerms } from '@leastwise/secrets/wire/service-grant.ts'
import type { EventFacts } from '@leastwise/storage/block/block-events.ts'
import { orphaned } from '../state/end-tasks.ts'
import type { FindNode } from '../state/read-nodes.ts'
import {
  decideReach,
  decideSecrets,
  erasureDue,
  evolveSecrets,
  type SecretsState,
  type StoredEvent,
} from '../state/secrets-state.ts'

export interface Change {
  /** The events to store. */
  readonly events: readonly StoredEvent[]
  /** Returns the audit events for `onEvent`. */
  readonly describe: () => readonly EventFacts[]
}
type Grants = SecretDetails['users']
type ChangeEvent = Extract<EventFacts, { event: 'changed' }>

export interface WantedGrant {
  readonly taskId: string
  readonly nodeId: string
  /** Pairs of the names of a file and its secret. */
  readonly files: readonly (readonly [string, string])[]
  readonly terms: ServiceTerms | undefined
}

/**
 * Returns the secret with this name. The error does not quote the name, because an application may give a value in its
 * place.
 */
export function requireSecret(catalogue: SecretCatalogueState, name: string, file?: string): SecretDetails {
  const secret = secretByName(catalogue, name)
  if (secret !== null) return secret
  throw new SecretsError(
    'SECRET_UNKNOWN',
    file === undefined
      ? 'no secret has this name, or it is removed already; choose a name from secrets.list()'
      : `no secret has the name that is given for the file "${file}"; put the secret first, and give files as { FILE: SECRET_NAME }`,
  )
}

/** Returns the task's present grant, if it has one. */
export function grantsOfTask(catalogue: SecretCatalogueState, taskId: string): Grants {
  const task = grantOf(catalogue, taskId)
  return task === null ? [] : [{ taskId, nodeId: task.nodeId }]
}

const changeEvent = (operation: ChangeEvent['operation'], ...targets: ChangeEvent['targets']): ChangeEvent => ({
  event: 'changed',
  operation,
  targets,
})

function secretChangeEvent(operation: ChangeEvent['operation'], secret: SecretDetails): ChangeEvent {
  const { name, valueVersion: version } = secret
  const { zones, services } = reachOf(secret)
  const reach = { ...(zones && { zones: zones.join() }), ...(services && { services: services.join() }) }
  return changeEvent(operation, { kind: 'secret', name, version, ...reach })
}

/** An orphan is a grant to a node that the CA lacks. It delivers nothing, and is released if it blocks a command. */
function withOrphansReleased(
  state: SecretsState,
  orphans: Grants,
  command: SecretCatalogueCommand,
  describe: () => ChangeEvent,
  terms?: ServiceTerms,
): Change {
  const releases = orphans.map(({ taskId }) => ({ type: 'release', taskId }) as const)
  return {
    events: decideSecrets(state, [...releases, command], terms),
    describe: () => [...orphans.map(orphaned), describe()],
  }
}

export interface WantedValue {
  readonly name: string
  readonly value: Uint8Array
  readonly reach: Reach
  /** The version that the secret must have. A missing secret has 0. */
  readonly ifVersion: number | undefined
}

export function planPut(state: SecretsState, { name, value, reach, ifVersion }: WantedValue, now: number): Change {
  const { zones, services } = reachOf(reach)
  const changeFor = (command: SecretCatalogueCommand & { readonly type: 'create' | 'update' }): Change => {
    const events = decideSecrets(state, [command])
    // The audit event names the new version, so it reads the secret from the state after these events.
    const secret = (): SecretDetails => requireSecret(events.reduce(evolveSecrets, state).catalogue, name)
    return { events, describe: () => [secretChangeEvent(`secret/${command.type}`, secret())] }
  }
  const existingSecret = secretByName(state.catalogue, name)
  if (ifVersion !== undefined && ifVersion !== (existingSecret?.valueVersion ?? 0))
    throw new SecretsError(
      'SECRET_VERSION_STALE',
      'the secret has another version than ifVersion; read secrets.list() again',
    )
  if (existingSecret === null)
    return changeFor({ type: 'create', id: randomUUID(), name, value, labels: {}, ...reach, now })
  // The application may mean a new secret. Its value must not reach the tasks of the existing one.
  if (existingSecret.name !== name)
    throw new SecretsError(
      'SECRET_EXISTS',
      `the names of secrets ignore case, and "${existingSecret.name}" exists; use that spelling, or another name`,
    )
  if (zones !== undefined && zones.join() !== existingSecret.zones?.join())
    throw new SecretsError(
      'SECRET_EXISTS',
      'the secret exists with other zones, and put cannot change them; call secrets.setZones, or remove it first',
    )
  if (services !== undefined && services.join() !== existingSecret.services?.join())
    throw new SecretsError(
      'SECRET_EXISTS',
      'the secret exists with other services, and put cannot change them; call secrets.setServices, or remove it first',
    )
  // A worker refuses a lower version than its own, and a restore from a backup loses the newest versions. So the new
  // version is at least the current time, which is above each lost one. `keep: 0` keeps no former value.
  return changeFor({ type: 'update', id: existingSecret.id, value, keep: 0, minVersion: now, now })
}

/** @param deferredAt - The time of a removal whose value is erased later, or null. */
export function planRemoval(state: SecretsState, name: string, findNode: FindNode, deferredAt: number | null): Change {
  const secret = requireSecret(state.catalogue, name)
  const orphans = secret.users.filter(({ nodeId }) => findNode(nodeId) === null)
  const change = withOrphansReleased(state, orphans, { type: 'remove', id: secret.id }, () =>
    secretChangeEvent('secret/rm', secret),
  )
  if (deferredAt === null) return change
  return { ...change, events: [...change.events, erasureDue(secret.id, secret.valueVersion, deferredAt)] }
}

export function planZones(state: SecretsState, name: string, zones: readonly string[], findNode: FindNode): Change {
  const secret = requireSecret(state.catalogue, name)
  // The task of an unknown node passes. It gets no value outside the zones, because each delivery checks the zone.
  const isOutside = (nodeId: string): boolean => {
    const node = findNode(nodeId) ?? null
    return node !== null && !zones.includes(node.zone ?? '')
  }
  const outsideTaskIds = secret.users.filter(({ nodeId }) => isOutside(nodeId)).map(({ taskId }) => taskId)
  if (outsideTaskIds.length > 0) throw neededBy(outsideTaskIds, 'outside these zones, the secret is in use')
  return {
    events: decideReach(state, secret.id, 'zones', zones),
    describe: () => [secretChangeEvent('secret/zones', { ...secret, zones })],
  }
}

/** The state has the service of each grant. So no grant can arrive between this check and the commit. */
export function planServices(state: SecretsState, name: string, services: readonly string[]): Change {
  const secret = requireSecret(state.catalogue, name)
  const isOutside = (taskId: string): boolean => !allowsService(services, state.services.get(taskId)?.service)
  const outsideTaskIds = secret.users.map(({ taskId }) => taskId).filter(isOutside)
  if (outsideTaskIds.length > 0) throw neededBy(outsideTaskIds, 'outside these services, the secret is in use')
  return {
    events: decideReach(state, secret.id, 'services', services),
    describe: () => [secretChangeEvent('secret/services', { ...secret, services })],
  }
}

export function planGrant(
  state: SecretsState,
  { taskId, nodeId, files, terms }: WantedGrant,
  zone: string | undefined,
  findNode: FindNode,
): Change {
  // A null id leaves the owner of the files to the worker.
  const owner = { uid: null, gid: null, mode: DEFAULT_FILE_MODE }
  const filesWithSecrets = files.map(([target, name]) => ({
    target,
    secret: requireSecret(state.catalogue, name, target),
  }))
  const references = filesWithSecrets.map(({ target, secret }) => ({ secretId: secret.id, target, ...owner }))
  const orphans = grantsOfTask(state.catalogue, taskId).filter((task) => findNode(task.nodeId) === null)
  const nodeZone = zone === undefined ? {} : { zone }
  const describe = (): ChangeEvent => {
    const secrets = [...new Set(filesWithSecrets.map(({ secret }) => secret.name))].join()
    return changeEvent('task/run', {
      kind: 'task',
      id: taskId,
      node: nodeId,
      secrets,
      ...(terms && { service: terms.service }),
    })
  }
  const command = {
    type: 'grant',
    taskId,
    nodeId,
    references,
    ...nodeZone,
    ...(terms && { service: terms.service }),
  } as const
  const change = withOrphansReleased(state, orphans, command, describe, terms)
  // The catalogue stores no service of a grant, so it takes a grant with another one for a repetition.
  const heldTerms = state.services.get(taskId)
  const hasSameTerms =
    heldTerms?.service === terms?.service && heldTerms?.serviceLifetimeMs === terms?.serviceLifetimeMs
  if (change.events.length === 0 && !hasSameTerms)
    throw new SecretsError('TASK_GRANTED', 'the task has a grant with another service or lifetime; release it first')
  return change
}

export const planRelease = (state: SecretsState, taskId: string): Change => ({
  events: decideSecrets(state, [{ type: 'release', taskId }]),
  describe: () => [changeEvent('task/rm', { kind: 'task', id: taskId })],
})

// The stored state of `openSecrets`: the catalogue of secrets and grants, and a random id for each grant. A `decide`
// function turns commands into events or throws, and `evolveSecrets` applies an event. Neither changes its arguments.

import { randomUUID } from 'node:crypto'
import { secretCatalogue } from '@leastwise/secrets/catalogue/catalogue.ts'
import type { SecretCatalogueCommand } from '@leastwise/secrets/catalogue/catalogue-commands.ts'
import type { SecretCatalogueEvent } from '@leastwise/secrets/catalogue/catalogue-events.ts'
import { partsOf, restoredEvent, type SecretCatalogueState } from '@leastwise/secrets/catalogue/catalogue-state.ts'
import { PersistentMap } from '@leastwise/secrets/catalogue/persistent-map.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { decodeCatalogueEvent, textOfOwnEvent } from '@leastwise/secrets/wire/codecs.ts'
import { type ServiceTerms, serviceTermsIn } from '@leastwise/secrets/wire/service-grant.ts'

// The table below describes how this state is stored. The catalogue is the pure decider of the secrets and their
// grants, and a grant assigns a task to a node. "In parts" means that one commit may take several records.

// Specification: state of openSecrets
// - place: the state file `secrets.state`, or the records `secrets` of a store. These are in parts, as for a journal
// - event: `{ catalogue, grantId }`. `catalogue` is the text of `encodeCatalogueEvent`. Only a grant has `grantId`,
//   which is random
// - service: the event of a grant with a service also has `service` and `serviceLifetimeMs`
// - zones and services: `setZones` and `setServices` store the whole secret again, as the event `secret-restored`
// - deferred erasure: `version-retired` follows `secret-removed`. It changes no secret, and says that an erasure is due
// - version of a value: 1 for the first value, and then at least the time of `put`. So it also rises after a restore

/** All values of a node are one string when they are sent, and Node limits the length of a string. */
// Limit: all values of `openSecrets`.
// Allowed: `MAX_TOTAL_BYTES`. Each `remove` writes them all, and with `ask` each new task resends those of its worker.
// Beyond it: `STATE_TOO_LARGE`.
const MAX_TOTAL_BYTES = 64 * 1024 * 1024

/** What the event of a grant has beside the catalogue's part. */
interface GrantFields extends Partial<ServiceTerms> {
  readonly grantId?: string | undefined
}

export interface StoredEvent extends GrantFields {
  readonly catalogue: string
}

export interface SecretsState {
  readonly catalogue: SecretCatalogueState
  /** The id of each task's grant. With it, a worker tells two grants of a task apart, even if it has missed the release. */
  readonly grantIds: PersistentMap<string>
  /** The reverse of `grantIds`. */
  readonly taskIds: PersistentMap<string>
  /** The service of each task that has one. */
  readonly services: PersistentMap<ServiceTerms>
  /** The size of all current values. */
  readonly sizeBytes: number
  /**
   * A replaced or removed value stays in the stored events until a snapshot erases it. This is the time at which the
   * first such value left the state, or null if there is none. The servers plan the erasure by this time.
   */
  readonly formerValuesSince: number | null
}

/**
 * The pure call around this object lets an application's bundler drop it, and so leave the catalogue out of a worker.
 */
export const INITIAL_SECRETS: SecretsState = /* @__PURE__ */ (() => ({
  catalogue: secretCatalogue.initial,
  grantIds: PersistentMap.empty(),
  taskIds: PersistentMap.empty(),
  services: PersistentMap.empty(),
  sizeBytes: 0,
  formerValuesSince: null,
}))()

export const toStoredEvent = (event: SecretCatalogueEvent, grant: GrantFields = {}): StoredEvent => ({
  catalogue: textOfOwnEvent(event),
  ...grant,
})

export const hasTasks = ({ catalogue }: SecretsState, nodeId: string): boolean =>
  partsOf(catalogue).tasksByNode.has(nodeId)

/** Returns the size of the secret that an event is about, or 0. */
const secretSizeIn = (catalogue: SecretCatalogueState, event: SecretCatalogueEvent): number =>
  'id' in event ? (partsOf(catalogue).secrets.get(event.id)?.value.sizeBytes ?? 0) : 0

/** Only `task-granted` has a `grant`. `version-retired` says that a value has left the state, but is still stored. */
function evolve(state: SecretsState, event: SecretCatalogueEvent, grant: GrantFields): SecretsState {
  const catalogue = secretCatalogue.evolve(state.catalogue, event)
  const sizeBytes = state.sizeBytes + secretSizeIn(catalogue, event) - secretSizeIn(state.catalogue, event)
  let { grantIds, taskIds, services, formerValuesSince } = state
  if (event.type === 'task-granted') {
    const { grantId = '' } = grant
    const terms = serviceTermsIn(grant)
    if (terms !== undefined) services = services.with(event.taskId, terms)
    taskIds = taskIds.with(grantId, event.taskId)
    grantIds = grantIds.with(event.taskId, grantId)
  } else if (event.type === 'task-released') {
    taskIds = taskIds.without(grantIds.get(event.taskId) ?? '')
    grantIds = grantIds.without(event.taskId)
    services = services.without(event.taskId)
  } else if (event.type === 'version-retired') formerValuesSince ??= event.at
  return { catalogue, grantIds, taskIds, services, sizeBytes, formerValuesSince }
}

/** `decideSecrets` has applied each of its events already. `evolveSecrets` takes that result, and need not decode it. */
const decidedSteps = new WeakMap<StoredEvent, { readonly before: SecretsState; readonly after: SecretsState }>()

export function evolveSecrets(state: SecretsState, event: StoredEvent): SecretsState {
  const step = decidedSteps.get(event)
  return step?.before === state ? step.after : evolve(state, decodeCatalogueEvent(event.catalogue), event)
}

/** Decides the commands in turn. They are stored together, or not at all. A grant among them gets the `terms`. */
export function decideSecrets(
  before: SecretsState,
  commands: readonly SecretCatalogueCommand[],
  terms?: ServiceTerms,
): readonly StoredEvent[] {
  let state = before
  const events: StoredEvent[] = []
  for (const command of commands)
    for (const event of secretCatalogue.decide(state.catalogue, command)) {
      const grant = event.type === 'task-granted' ? { grantId: randomUUID(), ...terms } : {}
      const storedEvent = toStoredEvent(event, grant)
      const step = { before: state, after: evolve(state, event, grant) }
      decidedSteps.set(storedEvent, step)
      events.push(storedEvent)
      state = step.after
    }
  if (state.sizeBytes > MAX_TOTAL_BYTES)
    throw new SecretsError(
      'STATE_TOO_LARGE',
      `all secrets together must have at most ${MAX_TOTAL_BYTES} bytes; remove some, or encrypt large data yourself and store only its key as a secret`,
    )
  return events
}

/** Stores a secret again with other zones or services. The event is that of a snapshot. */
export function decideReach(
  { catalogue }: SecretsState,
  id: string,
  limit: 'services' | 'zones',
  names: readonly string[],
): readonly StoredEvent[] {
  const secret = partsOf(catalogue).secrets.get(id)
  if (secret === undefined || secret[limit]?.join() === names.join()) return []
  return [{ catalogue: textOfOwnEvent(restoredEvent({ ...secret, [limit]: names })) }]
}

/**
 * Returns the event that follows a removal whose value stays in the storage for now. It sets `formerValuesSince`, so
 * each server that reads it plans an erasure.
 */
export const erasureDue = (id: string, valueVersion: number, at: number): StoredEvent => ({
  catalogue: textOfOwnEvent({ type: 'version-retired', id, valueVersion, at }),
})

/** Returns the nodes whose tasks or values may differ between two states. The time grows only with the changes. */
export function touchedNodes(before: SecretsState, after: SecretsState): ReadonlySet<string> {
  const former = partsOf(before.catalogue)
  const { secrets, tasksByNode, tasksBySecret } = partsOf(after.catalogue)
  const nodes = new Set(tasksByNode.changedSince(former.tasksByNode))
  for (const id of secrets.changedSince(former.secrets))
    for (const [, { nodeId }] of tasksBySecret.get(id)?.entries() ?? []) nodes.add(nodeId)
  return nodes
}

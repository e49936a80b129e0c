import type { RemovalAnswer } from '../answers/common.ts'
import type { ServiceAnswer, ServiceDetails } from '../answers/services.ts'
import type { TaskLine } from '../answers/tasks.ts'
import { type Abortable, type OperationCaller, type Place, type Reading, readFirstPart } from '../calls/caller.ts'
import {
  type CallOperation,
  defineListOperation,
  type ListOperation,
  type OperationField,
  type OperationFields,
  type ReadOperation,
  type StreamOperation,
} from '../calls/operation.ts'
import { REQUIRED_LABELS_FIELD } from '../nodes/node-labels.ts'
import type { NewTask } from '../tasks/new-task.ts'
import { TASK_DEFINITION_FIELDS, type TaskDefinitionRequest } from './tasks.ts'

/**
 * A service: a task definition that the manager keeps running. Each copy (replica) of the service is a task with these
 * fields.
 *
 * A change of `replicas`, `lostAfterMs`, `monitorMs` or `pauseOnFailure` leaves the copies running. A change of the task definition, the
 * zone, the node or `nodeLabels` replaces the copies one by one.
 *
 * A worker that runs as root uses one user for all programs of a service. The worker stores that user in its data
 * directory, under the service's name. So a copy can use the files of earlier copies. Other services and single tasks
 * never get that user. With content trust, include `service` when you sign the task definition. Otherwise a definition
 * that is signed under another name gets another user.
 */
export interface NewService extends Omit<NewTask, 'key' | 'service' | 'timeoutMs'> {
  /**
   * The name of the service: 1 to 40 characters of a-z, 0-9 and hyphen, with a letter first. A secret can be restricted
   * to this name.
   */
  readonly name: string
  /** The number of copies (tasks of the service) to run. The default is 1. */
  readonly replicas?: number
  /**
   * How long a node may be disconnected before its copies of the service are started on other nodes. The default is 30
   * seconds. Nodes get at least 30 seconds to connect after a manager has started or failed, and after all suitable
   * nodes were disconnected.
   */
  readonly lostAfterMs?: number
  /** How long a new copy of the service must run before the copy counts as healthy. The default is 2 seconds. */
  readonly monitorMs?: number
  /** Replaces the copies one by one when one of their secrets gets a new value. */
  readonly restartOnSecretChange?: boolean
  /**
   * If a new copy fails in an update, each copy keeps its version, and none returns to the former one. Set it if a new
   * version may convert data. Using this option can rule out a downgrade of Leastwise.
   */
  readonly pauseOnFailure?: boolean
}

/** A service definition, in the form that is sent in a request. */
export interface ServiceRequest
  extends Omit<NewService, 'secrets' | 'templates'>,
    Pick<TaskDefinitionRequest, 'secrets' | 'templates'> {}

/**
 * Selects services. A service must match every given property. If a property is a list, the service must match one of
 * its values.
 */
export interface ServiceFilter {
  /** A part of the name. */
  readonly name?: string | readonly string[]
  /** The name or id of one of the service's secrets. */
  readonly secret?: string | readonly string[]
  readonly state?: ServiceAnswer['state'] | readonly ServiceAnswer['state'][]
  readonly zone?: string | readonly string[]
}

type ServiceNameInput = Pick<NewService, 'name'>

const nameField = { kind: 'name', argument: 'SERVICE' } as const satisfies OperationField
const { timeoutMs: _, ...WORK_FIELDS } = TASK_DEFINITION_FIELDS

const SERVICE_FIELDS: OperationFields<Omit<ServiceRequest, 'name'>> = {
  replicas: { kind: 'integer', optional: true, flag: '--replicas N', help: 'the number of replicas; 1 at first' },
  zone: { kind: 'string', optional: true, flag: '--zone ZONE', help: 'run the replicas on nodes of this zone' },
  nodeId: { kind: 'id', optional: true, flag: '--node NODE', help: 'run the replicas on this node alone' },
  nodeLabels: REQUIRED_LABELS_FIELD,
  ...WORK_FIELDS,
  restartOnSecretChange: {
    kind: 'boolean',
    optional: true,
    flag: '--restart-on-secret-change',
    help: 'do a rolling update when one of its secrets gets a new value',
  },
  pauseOnFailure: {
    kind: 'boolean',
    optional: true,
    flag: '--pause-on-failure',
    help: 'if a new replica fails in an update, keep it, and do not roll back',
  },
  lostAfterMs: {
    kind: 'duration',
    optional: true,
    flag: '--lost-after DURATION',
    help: 'start the replicas of a node elsewhere when it was disconnected for this long; 30s at first',
  },
  monitorMs: {
    kind: 'duration',
    optional: true,
    flag: '--monitor DURATION',
    zero: /^0[smhd]?$/,
    help: 'how long a new replica must run before the next one is replaced; 2s at first',
  },
}

const NEW_SERVICE_FIELDS: OperationFields<ServiceRequest> = {
  name: { kind: 'name', flag: '--name NAME', help: 'the name of the service' },
  ...SERVICE_FIELDS,
}

export const applyService: CallOperation<ServiceRequest, ServiceAnswer> = {
  path: 'service/apply',
  form: 'call',
  needs: 'zone',
  method: 'services.apply',
  refusesUndefined: true,
  fields: NEW_SERVICE_FIELDS,
}

export const createService: CallOperation<ServiceRequest, ServiceAnswer> = {
  path: 'service/create',
  form: 'call',
  needs: 'zone',
  method: { reason: '`services.apply` also creates a service' },
  fields: NEW_SERVICE_FIELDS,
}

/** Changes the given fields of a service. An empty `command` or `secrets` counts as not given. */
export const updateService: CallOperation<ServiceRequest, ServiceAnswer> = {
  path: 'service/update',
  form: 'call',
  needs: 'zone',
  method: { reason: '`services.apply` takes the whole service' },
  fields: { name: nameField, ...SERVICE_FIELDS },
}

export const restartService: CallOperation<ServiceNameInput, ServiceAnswer> = {
  path: 'service/restart',
  form: 'call',
  needs: 'zone',
  method: 'services.restart',
  fields: { name: nameField },
}

export const rollBackService: CallOperation<ServiceNameInput, ServiceAnswer> = {
  path: 'service/rollback',
  form: 'call',
  needs: 'zone',
  method: 'services.rollback',
  fields: { name: nameField },
}

export const forgetServiceVolume: CallOperation<ServiceNameInput & { readonly nodeId: string }, RemovalAnswer> = {
  path: 'service/forget-volume',
  form: 'call',
  needs: 'zone',
  method: 'services.forgetVolume',
  fields: { name: nameField, nodeId: { kind: 'id', argument: 'NODE' } },
}

export const listServices: ListOperation<ServiceFilter, ServiceAnswer> = defineListOperation({
  path: 'service/ls',
  needs: 'read',
  method: 'services.list',
  filters: ['name', 'secret', 'state', 'zone'],
})

export const inspectService: ReadOperation<ServiceNameInput, ServiceDetails> = {
  path: 'service/inspect',
  form: 'read',
  needs: 'read',
  method: 'services.inspect',
  fields: { name: nameField },
}

export const awaitService: StreamOperation<ServiceNameInput, ServiceDetails> = {
  path: 'service/wait',
  form: 'stream',
  needs: 'read',
  method: 'services.settled',
  fields: { name: nameField },
}

export const readServiceOutput: StreamOperation<ServiceNameInput, TaskLine & { readonly taskId: string }> = {
  path: 'service/logs',
  form: 'stream',
  needs: 'zone',
  method: { reason: '`services.inspect` and `tasks.output` do the same' },
  fields: { name: nameField },
}

export const removeService: CallOperation<ServiceNameInput, RemovalAnswer> = {
  path: 'service/rm',
  form: 'call',
  needs: 'zone',
  method: 'services.remove',
  fields: { name: nameField },
}

/** The calls for services. */
export interface ServiceMethods<Where extends Place = 'here'> {
  /**
   * Creates a service, or replaces the definition of an existing service. An unchanged definition has no effect, so a
   * program can call this method at each start. The call does not wait for the service's copies to start, and needs no
   * ready node.
   *
   * @throws ClusterError `NOT_FOUND` if a secret does not exist, `TASK_INVALID` as `tasks.create` does.
   * @throws SecretsError `SECRET_WRONG_ZONE` or `SECRET_WRONG_SERVICE` if no copy could have a secret.
   *
   * @example
   * ```ts
   * node.run('shop', async (_task, { signal }) => {
   *   await new Promise((resolve) => signal.addEventListener('abort', resolve))
   * })
   * await manager.services.apply({ name: 'shop', replicas: 2, handler: 'shop', monitorMs: 0 })
   * assert.equal((await manager.services.settled('shop')).tasks.length, 2)
   * await manager.services.remove('shop')
   * ```
   */
  readonly apply: (service: NewService) => Promise<ServiceAnswer>
  /**
   * Resolves when exactly the wanted copies run on connected nodes. A copy that is new, or has failed before, must have
   * run for `monitorMs`. The call also waits while copies fail or have no node; `inspect` says why.
   *
   * @throws ClusterError `SERVICE_UPDATE_STOPPED` if a new copy has failed during an update. The former version may
   * still be starting then. `NOT_FOUND` if the service is removed.
   */
  readonly settled: (name: string, options?: Abortable) => Promise<ServiceDetails>
  readonly list: (filter?: ServiceFilter) => Reading<Where, readonly ServiceAnswer[]>
  /** Describes one service, with its tasks. */
  readonly inspect: (name: string) => Reading<Where, ServiceDetails>
  /**
   * Replaces all copies of the service one by one. This also continues a stopped update. The new copies are also spread
   * over nodes that were added after the old copies started. The tag of an image is looked up again.
   */
  readonly restart: (name: string) => Promise<ServiceAnswer>
  /**
   * Gives the service the version that it had before its last update, with the digest that it ran then. The copies are
   * replaced one by one. The number of copies stays as it is.
   *
   * @throws ClusterError `NOT_FOUND` if the service has no former version, or a secret of that version was removed.
   */
  readonly rollback: (name: string) => Promise<ServiceAnswer>
  /**
   * Lets the service start without the data in its volume on this node. The call deletes no data. The service and the
   * node may have been removed.
   *
   * @throws ClusterError `NOT_FOUND` if the service has no volume on that node, `USAGE` while a copy uses the volume
   * and the node is neither away nor drained.
   */
  readonly forgetVolume: (name: string, nodeId: string) => Promise<void>
  /**
   * Removes the service and its tasks. The nodes stop the tasks within the grace period. The call does not wait for the
   * tasks to stop.
   */
  readonly remove: (name: string) => Promise<void>
}

export const createServiceMethods = <Where extends Place>({
  call,
  read,
  list,
  follow,
}: OperationCaller<Where>): Omit<ServiceMethods<Where>, 'apply'> => ({
  settled: async (name, options) => await readFirstPart(follow(awaitService, { name }, options)),
  list: (filter) => list(listServices, filter),
  inspect: (name) => read(inspectService, { name }),
  restart: async (name) => await call(restartService, { name }),
  rollback: async (name) => await call(rollBackService, { name }),
  forgetVolume: async (name, nodeId) => {
    await call(forgetServiceVolume, { name, nodeId })
  },
  remove: async (name) => {
    await call(removeService, { name })
  },
})

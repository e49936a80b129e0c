import type { UnpinningAnswer } from '../answers/keys.ts'
import type {
  ApprovedAnswer,
  EvictionsAnswer,
  NodeAnswer,
  NodeDetails,
  NodeLossAnswer,
  RoleAnswer,
  WaitingNodeAnswer,
} from '../answers/nodes.ts'
import type { BlastRadiusAnswer, RadiusStep } from '../answers/secrets.ts'
import type { OperationCaller, Place, Reading } from '../calls/caller.ts'
import {
  type CallOperation,
  defineListOperation,
  type ListOperation,
  type NoFields,
  type OperationFields,
  type ReadOperation,
} from '../calls/operation.ts'
import type { NodeLabels } from '../nodes/node-labels.ts'
import { warnOnce } from '../system/warn-once.ts'

/**
 * Selects nodes. A node must match every given property. If a property is a list, the node must match one of its
 * values.
 */
export interface NodeFilter {
  /** The beginning of the id. */
  readonly id?: string | readonly string[]
  readonly role?: NodeAnswer['role'] | readonly NodeAnswer['role'][]
  readonly state?: NodeAnswer['state'] | readonly NodeAnswer['state'][]
  readonly zone?: string | readonly string[]
  /** The id of the token that the node joined with. */
  readonly token?: string | readonly string[]
  /** A label that the node must have, as `KEY` or `KEY=VALUE`. */
  readonly label?: string | readonly string[]
}

/** A change of a node's labels. Labels that the change does not name stay. */
export interface LabelChange {
  /** The labels to add, or to give a new value. */
  readonly set?: NodeLabels
  /** The keys of the labels to remove. */
  readonly remove?: readonly string[]
}

interface NodeIdInput {
  readonly id: string
}

const NODE_ID_FIELDS: OperationFields<NodeIdInput> = { id: { kind: 'id', wire: 'node', argument: 'NODE' } }

const defineNodeOperation = <Answer>(
  path: string,
  method: string,
  needs: 'all' | 'zone',
): CallOperation<NodeIdInput, Answer> => ({
  path,
  form: 'call',
  needs,
  method,
  fields: NODE_ID_FIELDS,
})

export const listNodes: ListOperation<NodeFilter, NodeAnswer> = defineListOperation({
  path: 'node/ls',
  needs: 'read',
  method: 'nodes.list',
  filters: ['id', 'role', 'state', 'zone', 'token', 'label'],
})

export const listWaitingNodes: ListOperation<NoFields, WaitingNodeAnswer> = defineListOperation({
  path: 'node/waiting',
  needs: 'read',
  method: 'nodes.waiting',
  filters: [],
})

export const readEvictions: ReadOperation<NoFields, EvictionsAnswer> = {
  path: 'node/evictions',
  form: 'read',
  needs: 'read',
  method: 'nodes.evictions',
  fields: {},
}

export const inspectNode: ReadOperation<NodeIdInput, NodeDetails> = {
  path: 'node/inspect',
  form: 'read',
  needs: 'read',
  method: 'nodes.inspect',
  fields: NODE_ID_FIELDS,
}

export const labelNode: CallOperation<NodeIdInput & LabelChange, NodeDetails> = {
  path: 'node/label',
  form: 'call',
  needs: 'all',
  method: 'nodes.label',
  fields: {
    ...NODE_ID_FIELDS,
    set: { kind: 'labels', optional: true, flag: '--set KEY=VALUE', help: 'add or change a label; may be repeated' },
    remove: { kind: 'strings', optional: true, flag: '--remove KEY', help: 'remove a label; may be repeated' },
  },
}

export const drainNode: CallOperation<NodeIdInput, NodeDetails> = defineNodeOperation(
  'node/drain',
  'nodes.drain',
  'zone',
)
export const undrainNode: CallOperation<NodeIdInput, NodeDetails> = defineNodeOperation(
  'node/undrain',
  'nodes.undrain',
  'zone',
)
export const promoteNode: CallOperation<NodeIdInput, RoleAnswer> = defineNodeOperation(
  'node/promote',
  'nodes.promote',
  'all',
)
export const demoteNode: CallOperation<NodeIdInput, RoleAnswer> = defineNodeOperation(
  'node/demote',
  'nodes.demote',
  'all',
)
export const approveNode: CallOperation<NodeIdInput & { readonly zone?: string }, ApprovedAnswer> = {
  ...defineNodeOperation('node/approve', 'nodes.approve', 'all'),
  fields: {
    ...NODE_ID_FIELDS,
    zone: {
      kind: 'string',
      optional: true,
      flag: '--zone NAME',
      help: "refuse a node of another zone; '' for no zone",
    },
  },
}
export const renewNode: CallOperation<NodeIdInput, NodeIdInput & UnpinningAnswer> = defineNodeOperation(
  'node/renew',
  'nodes.renew',
  'all',
)
export const evictNode: CallOperation<
  NodeIdInput & { readonly force?: boolean },
  NodeLossAnswer & { readonly suspended?: readonly string[] }
> = {
  ...defineNodeOperation('node/rm', 'nodes.evict', 'zone'),
  fields: {
    ...NODE_ID_FIELDS,
    force: {
      kind: 'boolean',
      optional: true,
      flag: '--force',
      help: 'also take a whole id that the log lacks, while status does not warn of a restore',
    },
  },
}

export const findBlastRadius: CallOperation<NodeIdInput & { readonly change?: boolean }, BlastRadiusAnswer> = {
  path: 'node/blast-radius',
  form: 'call',
  needs: 'read',
  method: 'nodes.blastRadius',
  fields: {
    ...NODE_ID_FIELDS,
    change: {
      kind: 'boolean',
      optional: true,
      flag: '--change',
      help: 'remove the node at once; for a manager, also all join tokens and join rules',
    },
  },
}

/** The methods for nodes. Each takes a node's id, or a unique prefix of the id. */
export interface NodeMethods<Where extends Place = 'here'> {
  /**
   * Lists the members of the cluster.
   *
   * @example
   * ```ts
   * const workers = manager.nodes.list({ role: 'worker' })
   * assert.deepEqual(workers.map(({ id }) => id), [node.id])
   * ```
   */
  readonly list: (filter?: NodeFilter) => Reading<Where, readonly NodeAnswer[]>
  /** Describes one node, including the number of its tasks and its certificate. */
  readonly inspect: (id: string) => Reading<Where, NodeDetails>
  /**
   * Changes the labels of a node. The node's tasks keep running. Copies of a service that needs a removed label move to
   * other nodes, as in a drain.
   *
   * @throws ClusterError `USAGE`
   *
   * @example
   * ```ts
   * await manager.nodes.label(node.id, { set: { disk: 'ssd' } })
   * assert.deepEqual(manager.nodes.list({ label: 'disk=ssd' }).map(({ id }) => id), [node.id])
   * ```
   */
  readonly label: (id: string, change: LabelChange) => Promise<NodeDetails>
  /**
   * Stops assigning new tasks to a worker until `undrain` is called. This includes tasks that name the worker. The
   * worker's current tasks run to their end, and the copies of services move to other nodes one by one. A copy stays
   * while no other node can take it, and the service reports that. The call does not wait for the tasks or the copies.
   * A drain survives restarts, and does not reduce the node's rights: use `evict` for a node that you do not trust.
   *
   * @example
   * ```ts
   * await manager.nodes.drain(node.id)
   * for (const { id } of manager.tasks.list({ node: node.id })) await manager.tasks.ended(id)
   * assert.equal(manager.nodes.inspect(node.id).activeTasks, 0) // the machine can be serviced now
   * await manager.nodes.undrain(node.id)
   * ```
   */
  readonly drain: (id: string) => Promise<NodeDetails>
  /** Ends a drain. The node gets new tasks again. */
  readonly undrain: (id: string) => Promise<NodeDetails>
  /**
   * Removes the node. All managers and nodes refuse the node at once. The node's ended tasks stay in the task list, and
   * its other tasks become `orphaned`.
   *
   * Removing a manager replaces the root and the keys for tasks, so logins of tasks fail until their servers have the
   * new keys. The call then emits a process warning with the code `LEASTWISE_RETIREMENT`, which lists what you have to
   * do. To get that list as data, call `demote` first.
   *
   * After a restore, the method also takes the whole id of a node that the log lacks. With `force`, it does so without a
   * restore. That needs all rights.
   *
   * @example
   * ```ts
   * await manager.nodes.evict(node.id)
   * assert.equal(await node.closed, 'evicted')
   * ```
   */
  readonly evict: (id: string, options?: { readonly force?: boolean }) => Promise<void>
  /** Lists the removed nodes and the revoked certificates. */
  readonly evictions: () => Reading<Where, EvictionsAnswer>
  /**
   * Lists the credentials to replace if the node was stolen. With `change: true`, the call also removes the node at
   * once. If the node is a manager, the call revokes all join tokens, and removes all join rules with their nodes.
   */
  readonly blastRadius: (id: string, options?: { readonly change?: boolean }) => Promise<readonly RadiusStep[]>
  /**
   * Gives a node the role `manager`. The node's old certificates are refused from then on. The call changes only the
   * role: the node serves other nodes only after you start a manager.
   */
  readonly promote: (id: string) => Promise<RoleAnswer>
  /**
   * Gives a manager the role `worker`. The demoted manager loses access to the log at once. The root and the keys for
   * tasks are replaced, and `steps` in the answer says which servers need the new keys.
   */
  readonly demote: (id: string) => Promise<RoleAnswer>
  /**
   * Asks a node to renew its certificate with a new key. Unless the node is this manager, the call does not wait for
   * the renewal.
   */
  readonly renew: (id: string) => Promise<{ readonly id: string } & UnpinningAnswer>
  /**
   * Lists the nodes that wait for approval. Their certificate expired too long ago, a restored backup lacks them, or
   * two machines use their identity.
   */
  readonly waiting: () => Reading<Where, readonly WaitingNodeAnswer[]>
  /**
   * Restores the identity of a node that waits for approval. A node with an expired certificate then has one day to
   * fetch a new one. You can repeat the call for a day. With `zone`, a node of another zone is refused. The empty text
   * stands for no zone.
   */
  readonly approve: (id: string, options?: { readonly zone?: string }) => Promise<ApprovedAnswer>
}

export const createNodeMethods = <Where extends Place>({
  call,
  read,
  list,
}: OperationCaller<Where>): NodeMethods<Where> => ({
  list: (filter) => list(listNodes, filter),
  inspect: (id) => read(inspectNode, { id }),
  label: async (id, change) => await call(labelNode, { id }, change),
  drain: async (id) => await call(drainNode, { id }),
  undrain: async (id) => await call(undrainNode, { id }),
  evict: async (id, options) => {
    const { steps = [] } = await call(evictNode, options?.force === true ? { id, force: true } : { id })
    const left = steps.map(({ why, command }) => `\n- ${why}: leastwise ${command.join(' ')}`).join('')
    if (left !== '') warnOnce('LEASTWISE_RETIREMENT', `The manager ${id} knew keys that are now replaced.${left}`)
  },
  evictions: () => read(readEvictions, {}),
  blastRadius: async (id, options = {}) => (await call(findBlastRadius, { id }, options)).steps,
  promote: async (id) => await call(promoteNode, { id }),
  demote: async (id) => await call(demoteNode, { id }),
  renew: async (id) => await call(renewNode, { id }),
  waiting: (...filter) => list(listWaitingNodes, ...filter),
  // As a callback of `map` or `forEach`, the method also gets an index or a key.
  approve: async (id, options: unknown = {}) =>
    await call(approveNode, { id }, typeof options === 'number' || options === id ? {} : (options as object)),
})

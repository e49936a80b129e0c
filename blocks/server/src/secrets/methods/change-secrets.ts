// The methods that change the secrets and their grants. Each one checks its arguments, asks the CA if it needs to, and
// stores the events of a plan from `plan-changes.ts`. The application's `onEvent` hears of a change only after it is
// stored.
//
// No method sends anything to a worker. `serve-assignments.ts` notices the stored change, and answers its poll.
//
// A method hands its change to `calls` before its first `await`, so the changes are stored in the order of the calls.
// The `prepare` functions read what a plan needs from the CA. `memory` is what the CA knows without reading its store.

import {
  checkArgument,
  limit,
  OBJECT,
  plainClassOf,
  type Rule,
  readOptions,
  STRING,
  STRING_OR_BYTES,
  WHOLE_NUMBER,
} from '@leastwise/base'
import { secretByName } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { checkReach } from '@leastwise/secrets/catalogue/reach.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { checkId, checkValueSize } from '@leastwise/secrets/limits.ts'
import { checkSetNames } from '@leastwise/secrets/node/tmpfs/task-sets.ts'
import { copyValue } from '@leastwise/secrets/secret.ts'
import { EMPTY_RECORD } from '@leastwise/storage/state/commits/state-types.ts'
import { readNodes } from '../state/read-nodes.ts'
import type { SecretsState } from '../state/secrets-state.ts'
import type { OpenSecrets } from '../state/secrets-types.ts'
import type { ServerParts } from '../state/server-parts.ts'
import { readServiceTerms, SERVICE_OPTIONS } from '../state/service-grants.ts'
import type { Decide, OrderedCalls } from './call-order.ts'
import {
  type Change,
  grantsOfTask,
  planGrant,
  planPut,
  planRelease,
  planRemoval,
  planServices,
  planZones,
  type WantedGrant,
} from './plan-changes.ts'

interface ChangeParts extends ServerParts {
  readonly calls: OrderedCalls
  readonly checkOpen: () => void
  /** Whether `remove` leaves the encrypted value to a later snapshot, and so need not write the whole state itself. */
  readonly deferErasure: boolean
  /** Whether the state is in a store, which other processes may write too. */
  readonly hasStore: boolean
}

const ZONES: Rule = { expected: 'a list of zones', test: (zones) => Array.isArray(zones) }
const FILES: Rule = {
  expected: 'an object from file names to names of secrets',
  test: (files) => {
    if (!OBJECT.test(files)) return false
    const isPlainObject = plainClassOf(files as object) === 'Object' || Object.getPrototypeOf(files) === null
    return isPlainObject && Object.values(files as object).every((name) => STRING.test(name))
  },
}
const SERVICES: Rule = { ...ZONES, expected: 'a list of services' }
const PUT_OPTIONS = { zones: limit(ZONES), services: limit(SERVICES), ifVersion: limit(WHOLE_NUMBER) }
const GRANT_OPTIONS = { taskId: STRING, nodeId: STRING, files: FILES, ...SERVICE_OPTIONS }

function readGrant(task: Parameters<OpenSecrets['grant']>[0]): WantedGrant {
  const { taskId, nodeId, files, ...serviceOptions } = readOptions('secrets.grant', task, GRANT_OPTIONS)
  const sortedFiles = Object.entries(files).sort(([a], [b]) => (a < b ? -1 : 1))
  // This refuses names such as `..data`, which the worker needs for itself in the task's directory.
  checkSetNames(sortedFiles.map(([name]) => ({ name })))
  return { taskId, nodeId, files: sortedFiles, terms: readServiceTerms(serviceOptions, Object.keys(files)) }
}

/** Decides a change, or throws. It runs again on a newer state if another process has written first. */
type Plan = (state: SecretsState) => Change

/** Stores the change of a plan's last run, and then reports it. A promise of a plan keeps its place among the calls. */
async function storeChange(
  { emit }: ChangeParts,
  write: OrderedCalls['commit'],
  plan: Plan | Promise<Plan>,
): Promise<void> {
  let lastChange: Change | undefined
  const toDecision =
    (readyPlan: Plan): Decide =>
    (state) => {
      lastChange = readyPlan(state)
      return lastChange.events
    }
  await write(typeof plan === 'function' ? toDecision(plan) : plan.then(toDecision))
  if (emit === undefined || lastChange === undefined || lastChange.events.length === 0) return
  for (const auditEvent of lastChange.describe()) emit(auditEvent)
}

async function prepareRemoval({ ca, stored, clock, deferErasure }: ChangeParts, name: string): Promise<Plan> {
  // The nodes that use the secret are read first. A grant to a node that the CA lacks does not prevent the removal.
  const { catalogue } = await stored.sync()
  const findNode = await readNodes(ca, secretByName(catalogue, name)?.users ?? [])
  return (state) => planRemoval(state, name, findNode, deferErasure ? Math.floor(clock.now()) : null)
}

async function prepareZones(
  { ca, memory, stored, calls }: ChangeParts,
  name: string,
  zones: readonly string[],
): Promise<Plan> {
  // An earlier `grant` may not be stored yet, so `stored.sync` can miss its node.
  // - With our own CA, the plan finds that node in the CA's memory.
  // - An application's own object in place of the CA has no memory. So `calls.sync` waits for all earlier calls.
  const { catalogue } = await (memory.isLive ? stored.sync() : calls.sync())
  const findNode = await readNodes(ca, secretByName(catalogue, name)?.users ?? [])
  return (state) => planZones(state, name, zones, (nodeId) => findNode(nodeId) ?? memory.node(nodeId))
}

/** The node's zone comes from the CA, and never from the caller. */
async function prepareGrant({ ca, stored }: ChangeParts, grant: WantedGrant): Promise<Plan> {
  const [{ catalogue }, node] = await Promise.all([stored.sync(), ca.node(grant.nodeId)])
  if (node === null)
    throw new SecretsError(
      'NODE_UNKNOWN',
      'the CA has no such node, or has evicted it; choose a nodeId from ca.nodes()',
    )
  if (grant.terms !== undefined) {
    if (ca.serviceBundle === undefined) throw new TypeError('secrets.grant: service needs a result of openCa as ca')
    // This throws for an external CA, under which the task would never start.
    await ca.serviceBundle()
  }
  // The task may still have a grant on another node. The plan releases that grant if the CA lacks the node.
  const findNode = await readNodes(ca, grantsOfTask(catalogue, grant.taskId))
  return (state) => planGrant(state, grant, node.zone, findNode)
}

export function changeSecrets(
  parts: ChangeParts,
): Pick<OpenSecrets, 'grant' | 'put' | 'release' | 'remove' | 'setServices' | 'setZones'> {
  const { clock, calls, checkOpen, deferErasure, hasStore } = parts
  /** Stores a plan that needs no `prepare` function. */
  const commit = async (plan: Plan): Promise<void> => {
    checkOpen()
    await storeChange(parts, calls.commit, plan)
  }
  return {
    put: async (name, givenValue, options = {}) => {
      checkArgument('secrets.put', 'value', givenValue, STRING_OR_BYTES)
      const { ifVersion, ...givenReach } = readOptions('secrets.put', options, PUT_OPTIONS)
      const reach = checkReach(givenReach)
      checkValueSize(givenValue.length)
      // The application may change its bytes while the commit waits. The copy is wiped when this call ends.
      using valueCopy = copyValue(givenValue)
      await commit((state) => {
        const value = valueCopy.expose((bytes) => new Uint8Array(bytes))
        return planPut(state, { name, value, reach, ifVersion }, Math.floor(clock.now()))
      })
    },
    remove: async (name) => {
      // A rewrite replaces all stored records, and so erases the value.
      const write = deferErasure ? calls.commit : calls.rewrite
      await storeChange(parts, write, prepareRemoval(parts, name))
    },
    setZones: async (name, givenZones) => {
      checkArgument('secrets.setZones', 'zones', givenZones, ZONES)
      const { zones = [] } = checkReach({ zones: givenZones })
      await storeChange(parts, calls.commit, prepareZones(parts, name, zones))
    },
    setServices: async (name, givenServices) => {
      checkArgument('secrets.setServices', 'services', givenServices, SERVICES)
      const { services = [] } = checkReach({ services: givenServices })
      await commit((state) => planServices(state, name, services))
    },
    grant: async (task) => {
      const grant = readGrant(task)
      await storeChange(parts, calls.commit, prepareGrant(parts, grant))
    },
    release: async (taskId) => {
      checkArgument('secrets.release', 'taskId', taskId, STRING)
      checkId(taskId, 'task')
      await commit((state) => {
        const release = planRelease(state, taskId)
        // A grant of this task may have timed out in another process. It must not arrive after this call.
        const needsFence = hasStore && release.events.length === 0
        return needsFence ? { ...release, events: EMPTY_RECORD } : release
      })
    },
  }
}

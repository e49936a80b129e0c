import { parseNodeId, parseZone, type Role } from 'leastwise/identity/parts'
import type { TokenHash } from 'leastwise/tokens/parts'
import { parseSecretName } from '../../../../../packages/secrets/src/secret-name.ts'
import { decideCluster, emptyCluster, evolveCluster } from '../../../../packages/manager/src/state/cluster-decider.ts'
import type {
  ClusterEvent,
  CommandsByPart,
  StatePartCommand,
  StatePartName,
} from '../../../../packages/manager/src/state/cluster-state.ts'
import type { TaskRecord } from '../../../../packages/manager/src/state/parts/tasks/task-list.ts'
import { nodeId } from '../../../cluster/support/cluster-support.ts'

// A state with the zones `own` and `other`. Each item has the name of its zone, or a name that says how it differs.

export const now = 1_800_000_000_000
export const NODES = {
  own: parseNodeId(nodeId(1)),
  other: parseNodeId(nodeId(2)),
  manager: parseNodeId(nodeId(3)),
  removed: parseNodeId(nodeId(4)),
}
export type NodeName = keyof typeof NODES

const FILE = { target: 'file', uid: null, gid: null, mode: 0o400 }
const value = Uint8Array.of(1)

/** Returns the id of the secret or the token with this name. */
export const idOf = (name: string): string => name.padEnd(25, '0')

export const to = <Part extends StatePartName>(part: Part, command: CommandsByPart[Part]): StatePartCommand<Part> => ({
  part,
  command,
})

export const referTo = (secrets: readonly string[]) => secrets.map((name) => ({ ...FILE, name, secretId: idOf(name) }))

export const createSecret = (name: string, zones: readonly string[] | null, labels: Record<string, string> = {}) =>
  to('secrets', { type: 'create', id: idOf(name), name, value, labels, now, ...(zones && { zones }) })

export const tokenTerms = (name: string, role: Role, zone?: string) => {
  const secretHash = Buffer.from(name).toString('hex').padEnd(64, '0') as TokenHash
  return { id: idOf(name), role, secretHash, now, ttlMs: 60_000, maxUses: 1, ...(zone === undefined ? {} : { zone }) }
}

export function setService(name: string, zone: string, secrets: readonly string[] = []) {
  const references = secrets.map((secret) => ({ ...FILE, source: parseSecretName(secret), from: null }))
  const work = { command: ['true'], zone, references }
  const current = { number: 1, work, secretIds: secrets.map(idOf), secretVersions: secrets.length }
  const settings = { replicas: 1, lostAfterMs: 30_000, monitorMs: 2000, restartOnSecretChange: false }
  return to('services', { type: 'service-set', service: { name, ...settings, request: {}, current }, at: now })
}

export const keepGrants = (secrets: readonly string[]) =>
  to('grants', {
    type: 'grants-kept',
    kept: { nodeId: NODES.removed, owner: 'pod', secretIds: secrets.map(idOf), until: now },
  })

const admit = (node: NodeName, role: Role, zone: string) =>
  to('membership', {
    type: 'admit',
    nodeId: NODES[node],
    role,
    zone: parseZone(zone),
    csr: node,
    publicKeyHash: node,
    now,
  })

/** Without `ownerZone`, the task has the form of release 0.5. */
function storeTask(id: string, node: NodeName, secrets: readonly string[], more: Partial<TaskRecord>): ClusterEvent {
  const task = { id, nodeId: NODES[node], command: ['true'], secrets: referTo(secrets), createdAt: now, sequence: 0 }
  const report = { state: 'running', exitCode: null, message: '' } as const
  return { part: 'tasks', event: { type: 'task-created', task: { ...task, ...report, ...more } } }
}

const ended = { state: 'complete' } as const

export const twoZones = [
  ...decideCluster(emptyCluster, [
    admit('own', 'worker', 'own'),
    admit('other', 'worker', 'other'),
    admit('manager', 'manager', 'own'),
    createSecret('own', ['own']),
    createSecret('other', ['other']),
    createSecret('shared', ['own', 'other']),
    createSecret('sourced', ['own'], { 'leastwise.from': 'vault:own' }),
    to('tokens', { type: 'mint', ...tokenTerms('own', 'worker', 'own') }),
    to('tokens', { type: 'mint', ...tokenTerms('other', 'worker', 'other') }),
    setService('own', 'own'),
    setService('other', 'other'),
    keepGrants(['own', 'other']),
  ]),
  storeTask('own', 'own', ['own'], {}),
  storeTask('other', 'other', [], {}),
  storeTask('running-with-removed-secret', 'own', ['removed'], {}),
  storeTask('ended-with-removed-secret', 'own', ['removed'], ended),
  storeTask('ended-with-other-secret', 'own', ['other'], ended),
  storeTask('ended-on-other-node', 'other', [], ended),
  storeTask('ended-copy-of-own', 'removed', [], { ...ended, service: 'own', slot: 1 }),
  storeTask('running-copy-of-own', 'other', [], { service: 'own', slot: 2 }),
  storeTask('ended-with-name-of-own', 'other', [], { ...ended, service: 'own' }),
  storeTask('ended-copy-of-other', 'own', [], { ...ended, service: 'other', slot: 1 }),
  storeTask('ended-copy-before-other', 'own', [], { ...ended, service: 'other', slot: 1, ownerZone: 'own' }),
].reduce(evolveCluster, emptyCluster)

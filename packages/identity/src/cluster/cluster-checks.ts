// Checks the form of a state, a command and an event. All three pass through a host's store, and a damaged one could
// admit an evicted node, or make each later command fail. No rule about the cluster stands here.

import {
  BOOLEAN,
  checkArgument,
  checkOneOf,
  checkShape,
  createMapTest,
  listOf,
  type Now,
  numberRule,
  optional,
  type Rule,
  type Rules,
  readField,
  readNow,
  STRING,
  textRule,
  WHOLE_NUMBER,
} from '@leastwise/base'
import { CLUSTER_ID, NODE_ID, ROLE, ZONE } from '../certificate/option-rules.ts'
import type { Eviction } from '../eviction/eviction.ts'
import { checkEviction, isSerial } from '../eviction/eviction-codec.ts'
import { isKnownEvictions } from '../eviction/known-evictions.ts'
import { type CommandRules, readCommand } from '../read-command.ts'
import type { ClusterCommand, ClusterEvent } from './cluster-commands.ts'
import type { Cluster, ClusterRoot, NodeNames, StoredCertificate, StoredNode } from './cluster-state.ts'

/** An object whose fields follow these rules. It may have further fields. */
/* @__NO_SIDE_EFFECTS__ */
function recordOf<Fields>(expected: string, rules: Rules<Fields>): Rule {
  const namedRules = Object.entries<Rule>(rules)
  return {
    expected,
    test: (value) => namedRules.every(([name, { test }]) => test(readField(Object(value), name))),
  }
}

/** The year 10000, which no certificate can name. A list takes its number from the time, and that has 48 bits. */
const END_OF_TIME = 253_402_300_800_000

export const INSTANT: Rule = numberRule('a number of milliseconds since 1970', (ms) => ms >= 0 && ms < END_OF_TIME)

/** Reads the option `now` once, and checks also the result of a function. */
export function readInstant(call: string, options: { readonly now: Now }): number {
  const now = readNow(options)
  checkArgument(call, 'now', now, INSTANT)
  return now
}

const isText = (text: string): boolean => text !== ''
const TEXT = textRule('a string that is not empty', isText)

const ROOT = recordOf<ClusterRoot>('the unchanged field of a result of issueRoot', {
  rootId: TEXT,
  certificate: TEXT,
  crossSigned: STRING,
  serviceRoot: TEXT,
  serviceCrossSigned: STRING,
  addedAt: INSTANT,
  followsLeak: BOOLEAN,
})

const FROM_ISSUING = 'the unchanged field of a result of issueNodeCertificate'

const NODE_NAMES = recordOf<NodeNames>(FROM_ISSUING, { nodeId: NODE_ID, role: ROLE, zone: optional(ZONE) })

const CERTIFICATE = recordOf<StoredCertificate>(FROM_ISSUING, {
  serial: textRule('a serial number', isSerial),
  fingerprint: TEXT,
  notAfter: INSTANT,
  at: INSTANT,
  rootId: TEXT,
})

const NODE_DETAILS = recordOf<Omit<StoredNode, keyof NodeNames>>('a node', {
  chain: TEXT,
  certificates: listOf('certificates', CERTIFICATE),
  confirmedRoot: STRING,
})

const isNode = (nodeId: string, node: unknown): boolean =>
  NODE_NAMES.test(node) && NODE_DETAILS.test(node) && (node as StoredNode).nodeId === nodeId

function isEvictionsOf(nodeId: string, value: unknown): boolean {
  if (!Array.isArray(value)) return false
  const evictions = value as readonly Eviction[]
  try {
    for (const eviction of evictions) checkEviction(eviction)
  } catch {
    return false
  }
  return evictions[0]?.kind === 'node' && evictions[0].nodeId === nodeId
}

const UNDAMAGED = 'as clusterRegistry has made it'

const CLUSTER_RULES: Rules<Cluster> = {
  trust: recordOf<Cluster['trust']>(UNDAMAGED, {
    clusterId: STRING,
    roots: STRING,
    evictions: { expected: UNDAMAGED, test: (evictions) => isKnownEvictions(evictions) && 'ends' in evictions },
  }),
  trustBundle: STRING,
  isRotating: BOOLEAN,
  nodes: { expected: UNDAMAGED, test: createMapTest(isNode) },
  evictionDetails: { expected: UNDAMAGED, test: createMapTest(isEvictionsOf) },
  history: listOf(UNDAMAGED, ROOT),
  unrecordedUntil: INSTANT,
  exposedUntil: WHOLE_NUMBER,
  longestLifetimeMs: WHOLE_NUMBER,
  lastExpiry: INSTANT,
  lastIssuedAt: INSTANT,
}

/** Whether the three fields that hosts read follow from the history of the roots. */
function hasMatchingRoots({ history, isRotating, trust, trustBundle }: Cluster): boolean {
  const trustedRoots = history.slice(isRotating ? -2 : -1).map(({ certificate }) => certificate)
  if (isRotating && trustedRoots.length < 2) return false
  return trustBundle === (trustedRoots[0] ?? '') && trust.roots === trustedRoots.join('')
}

/** Throws a `TypeError` unless this is a state of `clusterRegistry`. It reads each node once, and not at each call. */
export function checkCluster(call: string, cluster: Cluster): void {
  checkShape(`${call}: cluster`, cluster, 'history', 'a state of clusterRegistry, such as clusterRegistry.initial')
  for (const [name, rule] of Object.entries(CLUSTER_RULES))
    checkArgument(call, `cluster.${name}`, readField(cluster, name as keyof Cluster), rule)
  if (!hasMatchingRoots(cluster)) throw new TypeError(`${call}: the roots of cluster must be ${UNDAMAGED}`)
}

const SHOWN: Rule = { expected: FROM_ISSUING, test: (shown) => shown === null || STRING.test(shown) }

const COMMAND_RULES: CommandRules<ClusterCommand> = {
  'add-root': { clusterId: CLUSTER_ID, position: WHOLE_NUMBER, root: ROOT, unrecordedUntil: INSTANT },
  'record-certificate': {
    node: NODE_NAMES,
    chain: TEXT,
    certificate: CERTIFICATE,
    isRotating: BOOLEAN,
    shown: SHOWN,
  },
  confirm: {
    peer: recordOf('a result of peerOf, or of verifyPeer with the option digest', {
      nodeId: NODE_ID,
      fingerprint: TEXT,
    }),
    receipt: textRule("the field receipt of the node's result of verifyEvictionList", isText),
  },
  evict: { nodeId: NODE_ID, now: INSTANT, mayBeUnknown: optional(BOOLEAN) },
  'finish-rotation': { now: INSTANT },
  'drop-root': { root: STRING, now: INSTANT },
  prune: { now: INSTANT },
}

export const readClusterCommand = (command: ClusterCommand): ClusterCommand => readCommand(command, COMMAND_RULES)

const EVENT_RULES: CommandRules<ClusterEvent> = {
  'root-added': { clusterId: CLUSTER_ID, position: WHOLE_NUMBER, root: ROOT, unrecordedUntil: INSTANT },
  'certificate-recorded': { node: NODE_NAMES, chain: TEXT, certificate: CERTIFICATE },
  'root-confirmed': { nodeId: NODE_ID, rootId: TEXT },
  'node-evicted': { nodeId: NODE_ID, at: INSTANT },
  'rotation-finished': { rootId: TEXT, followsLeak: BOOLEAN, at: INSTANT },
  'cluster-pruned': { at: INSTANT, endedBefore: INSTANT },
}

export function readClusterEvent(given: ClusterEvent): ClusterEvent {
  checkOneOf('the type of the event', given.type, Object.keys(EVENT_RULES))
  const event = readCommand(given, EVENT_RULES)
  if (event.type === 'node-evicted' && !isEvictionsOf(event.nodeId, event.evictions))
    throw new TypeError(`node-evicted: evictions must be ${UNDAMAGED}`)
  return event
}

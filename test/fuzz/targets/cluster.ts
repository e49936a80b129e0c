import { deepStrictEqual, ok } from 'node:assert'
import type { ClusterCommand, ClusterEvent } from '../../../packages/identity/src/cluster/cluster-commands.ts'
import { clusterNodes } from '../../../packages/identity/src/cluster/cluster-nodes.ts'
import { clusterRegistry } from '../../../packages/identity/src/cluster/cluster-registry.ts'
import type { Cluster } from '../../../packages/identity/src/cluster/cluster-state.ts'
import { verifyEvictionList } from '../../../packages/identity/src/cluster/verify-eviction-list.ts'
import { systemVerifier } from '../../../packages/identity/src/node/signer.ts'
import { readClusterSample } from '../../packages/identity/support/cluster-sample.ts'
import { anyFormat, attempt, type Format, type Targets } from '../target.ts'

const { decide, evolve } = clusterRegistry
const { now, state, events, node, list } = readClusterSample()

/** A `TypeError` of the runtime has other words, and means that a check is missing. */
const isRefusal = (error: Error): boolean => error instanceof TypeError && error.message.includes(' must be ')

/** Whatever the registry has accepted, its next state must be readable again. */
function checkUsable(cluster: Cluster): void {
  const stored = JSON.parse(JSON.stringify(cluster)) as Cluster
  ok(
    attempt(() => clusterNodes(stored, { now })),
    'an accepted input has damaged the state',
  )
}

const jsonFormat = <Value>(seeds: readonly Value[], use: (value: Value) => Cluster): Format => ({
  seeds: seeds.map((seed) => JSON.stringify(seed)),
  run: (input) => {
    const value = attempt(() => JSON.parse(input.toString()) as Value | null) ?? null
    if (value === null) return false
    checkUsable(use(value))
    return true
  },
})

const apply = (cluster: Cluster, command: ClusterCommand): Cluster => decide(cluster, command).reduce(evolve, cluster)

export const clusterTargets: Targets = {
  'cluster-list': async () => {
    const options = { ...node.trust, now, verifier: systemVerifier }
    const trust = await verifyEvictionList(list, options)
    return {
      files: /^identity\/src\/(cluster\/verify-eviction-list|eviction)/,
      seeds: [Buffer.from(list, 'base64')],
      inputs: 1500,
      run: async (input) => {
        deepStrictEqual(await verifyEvictionList(input.toString('base64'), options), trust, 'a changed list verifies')
        return true
      },
    }
  },

  'cluster-registry': () => {
    const nodeId = clusterNodes(state, { now })[0]!.nodeId
    const eviction = { type: 'evict', nodeId, now } as const
    const recording = events.findLast((event) => event.type === 'certificate-recorded')!
    const certificate = { ...recording.certificate, rootId: state.history.at(-1)!.rootId }
    const newNode = { ...recording.node, nodeId: 'a'.repeat(25) as typeof nodeId }
    const commands: readonly ClusterCommand[] = [
      eviction,
      { ...recording, type: 'record-certificate', node: newNode, certificate, isRotating: true, shown: null },
      { type: 'drop-root', root: state.trustBundle, now },
      { type: 'prune', now },
    ]
    const eventOfEachType = [...new Map(events.map((event) => [event.type, event])).values()]
    return {
      files: /^(identity\/src\/(cluster|eviction)\/|base\/src\/immutable-map)/,
      inputs: 2000,
      maxBytes: 40_000,
      isRefusal,
      ...anyFormat(
        jsonFormat<Cluster>([state], (cluster) => apply(cluster, eviction)),
        jsonFormat<ClusterCommand>(commands, (command) => apply(state, command)),
        jsonFormat<ClusterEvent>(eventOfEachType, (event) => evolve(state, event)),
      ),
    }
  },
}

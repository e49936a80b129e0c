// Counts the parts of the state that a command reads or makes. A count needs no quiet machine, unlike a time.
import * as id from 'leastwise/identity'
import { expect, it } from 'vitest'
import { decide, evolve, newId, PureHost, START } from '../support/pure-host.ts'

const host = await PureHost.found()
const node = await host.join()
await host.rotate()
await host.take(node)
await host.renew(node)
const join = await host.sign({ nodeId: newId(), role: 'worker' })
const commands: readonly id.ClusterCommand[] = [
  join,
  { type: 'confirm', peer: await host.verify(node.chain), receipt: node.trust.receipt },
  { type: 'evict', nodeId: node.nodeId, now: START },
  { type: 'drop-root', root: host.cluster.trustBundle, now: START },
]

const apply = (cluster: id.Cluster, command: id.ClusterCommand) => decide(cluster, command).reduce(evolve, cluster)

/** Returns a cluster with this many further nodes, and as many evictions. */
function grownBy(count: number): id.Cluster {
  let { cluster } = host
  for (let done = 0; done < count; done += 1) {
    cluster = apply(cluster, { ...join, node: { ...join.node, nodeId: id.parseNodeId(newId()) } })
    cluster = apply(cluster, { type: 'evict', nodeId: newId(), now: START, mayBeUnknown: true })
  }
  return cluster
}

let reads = 0

/** Returns a deep copy that counts each read of a field. */
function watched<Value>(value: Value): Value {
  if (typeof value !== 'object' || value === null) return value
  const copy = Array.isArray(value)
    ? value.map(watched)
    : Object.fromEntries(Object.entries(value).map(([name, field]) => [name, watched(field)]))
  return new Proxy(copy, {
    get: (target, name): unknown => {
      reads += 1
      return Reflect.get(target, name)
    },
  }) as Value
}

function readsOf(work: () => unknown): number {
  const before = reads
  work()
  return reads - before
}

const large = watched(grownBy(3000))
// The first call checks the whole state.
const readsOfAll = readsOf(() => id.clusterNodes(large, { now: START, nodeId: node.nodeId }))

/** A leaf has at most 16 entries, and each is checked again after its leaf has changed. */
const MAX_READS = 2000

it('the first call for a loaded state reads all of it', () => {
  expect(readsOfAll).toBeGreaterThan(50 * MAX_READS)
})

it.each(commands)('$type reads one path of a cluster with 3,000 nodes and 3,000 evictions', (command) => {
  expect(decide(large, command)).toHaveLength(1)
  // The next call checks what this command has made.
  const count = readsOf(() => id.clusterNodes(apply(large, command), { now: START, nodeId: node.nodeId }))
  expect(count).toBeLessThan(MAX_READS)
})

it('a finish after each confirmation reads one path, and waits for the last node', () => {
  const finish = { type: 'finish-rotation', now: START } as const
  const { rootId } = large.history.at(-1)!
  const confirm = (cluster: id.Cluster, { nodeId }: id.ClusterNode) =>
    evolve(cluster, { type: 'root-confirmed', nodeId, rootId })
  const nodes = id.clusterNodes(large, { now: START })
  let cluster = nodes.slice(0, -20).reduce(confirm, large)
  expect(() => decide(cluster, finish)).toThrowCode('ROTATION_INCOMPLETE')
  for (const lateNode of nodes.slice(-20)) {
    const count = readsOf(() => {
      expect(() => decide(cluster, finish)).toThrowCode('ROTATION_INCOMPLETE')
    })
    expect(count).toBeLessThan(MAX_READS)
    cluster = confirm(cluster, lateNode)
  }
  expect(decide(cluster, finish)).toHaveLength(1)
})

it('verifyPeer looks an eviction up', async () => {
  const before = reads
  await host.verify(node.chain, large.trust)
  expect(reads - before).toBeLessThan(MAX_READS)
})

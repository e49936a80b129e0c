// A store may damage a state, a command, an event or a trust. Each such value gets a `TypeError` or a coded error.
import * as id from 'leastwise/identity'
import { describe, expect, it } from 'vitest'
import { decide, evolve, initial, newCsr, newId, PureHost, START, throughJson } from '../support/pure-host.ts'

const host = await PureHost.found()
const node = await host.join({ zone: 'pay' })
const evicted = await host.join()
host.evict(evicted)
// With more than 16 entries, a map has branches.
for (let count = 0; count < 17; count += 1) host.run({ type: 'evict', nodeId: newId(), now: START, mayBeUnknown: true })
const beforeRotation = host.cluster
const addRoot = await host.rotate()
await host.follow(node)
const { cluster, keys, ports } = host
const commands: readonly id.ClusterCommand[] = [
  addRoot,
  await host.sign(await host.verify(node.chain)),
  { type: 'evict', nodeId: node.nodeId, now: START },
  { type: 'finish-rotation', now: START },
  { type: 'drop-root', root: cluster.trustBundle, now: START },
  { type: 'prune', now: START },
]
host.finish()
host.prune()

type Path = readonly string[]

function* pathsIn(value: unknown, path: Path = []): Generator<Path> {
  if (typeof value !== 'object' || value === null) return
  for (const [name, field] of Object.entries(value)) {
    yield [...path, name]
    yield* pathsIn(field, [...path, name])
  }
}

/** Yields a copy for each field, in which that field is missing, and one in which it has another type. */
function* damaged<Value>(value: Value, isOptional = (path: Path) => path.at(-1) === 'zone') {
  for (const path of pathsIn(value))
    for (const replacement of isOptional(path) ? [[[]]] : [undefined, [[]]]) {
      const copy = throughJson(value)
      const parent = path.slice(0, -1).reduce<unknown>((object, name) => Reflect.get(object as object, name), copy)
      Reflect.set(parent as object, path.at(-1)!, replacement)
      yield { copy, place: `${path.join('.')} = ${JSON.stringify(replacement)}` }
    }
}

it('each damaged field of a state is refused', () => {
  const places = [...damaged(cluster)]
  expect(places.length).toBeGreaterThan(300)
  for (const { copy, place } of places)
    expect(() => decide(copy, { type: 'prune', now: START }), place).toThrow(TypeError)
})

it.each(commands)('each damaged field of $type is refused', (command) => {
  const state = command === addRoot ? beforeRotation : cluster
  expect(decide(state, command)).toHaveLength(1)
  for (const { copy, place } of damaged(command)) expect(() => decide(state, copy), place).toThrow(TypeError)
})

it('each damaged field of an event is refused', () => {
  const events = new Map(host.events.toReversed().map((event) => [event.type, event]))
  expect(events.size).toBe(6)
  for (const event of events.values())
    for (const { copy, place } of damaged(event)) expect(() => evolve(cluster, copy), place).toThrow(TypeError)
})

it("no damaged field of a node's evictions admits the evicted node", async () => {
  const list = await host.list()
  for (const { copy: evictions, place } of damaged(node.trust.evictions)) {
    const trust = { ...node.trust, evictions }
    const isUnused = /\.(reason|at) =/.test(place)
    await expect(host.verify(evicted.chain, trust), place).rejects.toThrow(isUnused ? id.IdentityError : TypeError)
    if (!isUnused) await expect(id.verifyEvictionList(list, { ...ports, ...trust }), place).rejects.toThrow(TypeError)
  }
})

describe('a state whose fields have the right types', () => {
  const { ends } = cluster.trust.evictions
  const branches = ends.tree as readonly unknown[]
  const withEnds = (change: object) => ({
    trust: { ...cluster.trust, evictions: { ...cluster.trust.evictions, ends: { ...ends, ...change } } },
  })

  it.each(
    Object.entries({
      'a wrong size': withEnds({ size: 0 }),
      'branches without their nulls': withEnds({ tree: branches.filter((branch) => branch !== null) }),
      'branches in another order': withEnds({ tree: branches.toReversed() }),
      "a node's evictions": { trust: node.trust },
      'no rotation': { isRotating: false },
      'a rotation with one root': { ...beforeRotation, isRotating: true },
      'another trust bundle': { trustBundle: addRoot.root.certificate },
      'other roots': { trust: { ...cluster.trust, roots: cluster.trustBundle } },
    }),
  )('is refused with %s', (_damage, change) => {
    expect(() => id.clusterNodes(throughJson({ ...cluster, ...change }) as id.Cluster, ports)).toThrow(TypeError)
  })
})

it('each call refuses what is no state', async () => {
  const csr = await newCsr()
  const calls = [
    (state: id.Cluster) => decide(state, addRoot),
    (state: id.Cluster) => evolve(state, host.events[0]!),
    (state: id.Cluster) => id.clusterNodes(state, ports),
    (state: id.Cluster) => id.issueRoot(state, keys, ports),
    (state: id.Cluster) => id.issueNodeCertificate(state, keys, csr, node.grant, ports),
    (state: id.Cluster) => id.issueServiceCertificate(state, keys, csr, { service: 'web', nodeId: node.nodeId }, ports),
    (state: id.Cluster) => id.issueEvictionList(state, keys, ports),
    (state: id.Cluster) => id.issueCrl(state, keys, ports),
  ]
  const states = [undefined, null, JSON.stringify(cluster), id.clusterRegistry, Promise.resolve(initial), cluster.trust]
  for (const call of calls)
    for (const state of states)
      await expect(async () => await call(state as never)).rejects.toThrow('clusterRegistry.initial')
})

it.each([Number.NaN, -1, START * 1000, String(START)])('the time %o is refused', async (given) => {
  const now = given as number
  for (const command of commands.filter((one) => 'now' in one))
    expect(() => decide(cluster, { ...command, now })).toThrow(TypeError)
  expect(() => id.clusterNodes(cluster, { now: () => now })).toThrow(TypeError)
  await expect(id.issueEvictionList(cluster, keys, { now: () => now })).rejects.toThrow(TypeError)
})

it('confirm refuses a peer without a fingerprint, and a missing receipt', async () => {
  const peer = await host.verify(node.chain)
  const { fingerprint: _, ...unproven } = peer
  expect(() => decide(cluster, { type: 'confirm', peer: unproven, receipt: 'none' })).toThrow('digest')
  expect(() => decide(cluster, { type: 'confirm', peer, receipt: '' })).toThrow('verifyEvictionList')
})

it('an event whose evictions are no array is refused', () => {
  const event = host.events.find((one) => one.type === 'node-evicted')!
  const evictions = Object.assign(new Set(event.evictions), { 0: event.evictions[0] })
  expect(() => evolve(cluster, { ...event, evictions: evictions as never })).toThrow(TypeError)
})

it('no zone is decided while each object inherits one', async () => {
  const join = await host.sign({ nodeId: newId(), role: 'worker' })
  const { chain, serviceRoots } = await host.service(node)
  const options = { ...ports, ...host.cluster.trust, serviceRoots, service: 'web' }
  let verification: Promise<unknown>
  Reflect.set(Object.prototype, 'zone', 'pay')
  try {
    expect(() => decide(host.cluster, join)).toThrow('Object.prototype.zone')
    verification = id.verifyService(chain, options)
  } finally {
    Reflect.deleteProperty(Object.prototype, 'zone')
  }
  await expect(verification).rejects.toThrow('Object.prototype.zone')
})

// Two servers of `examples/pure-cluster` share a row. They get random calls, while writes fail, lose their answer, or
// are overtaken by the other server. Each answer must be the one of a plain model.

import * as fc from 'fast-check'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import {
  buildPureExample,
  createMachine,
  type ExampleServer,
  type JoinedNode,
  type Machine,
  memoryRowStore,
  type PureExample,
  type RowStore,
} from '../support/pure-example.ts'

const KEY = generateUnlockKey()
const OUTAGE = 'the connection was reset'

interface ModelNode {
  readonly machine: number
  isEvicted: boolean
  readonly secretIds: Set<string>
}

interface Model {
  /** The node that each token has admitted, or null. */
  readonly tokens: Map<string, ModelNode | null>
  readonly secrets: Map<string, string>
}

interface World {
  readonly model: Model
  /** The nodes that have got the answer to their join, by their token. */
  readonly joined: Map<string, JoinedNode>
}

interface Call {
  readonly send: (server: ExampleServer) => Promise<unknown>
  /** Changes the model, and returns `ok` or the refusal. */
  readonly apply: () => string
}

const choice = fc.record({
  kind: fc.constantFrom('token', 'join', 'join', 'create', 'update', 'remove', 'grant', 'grant', 'release', 'evict'),
  pick: fc.nat(11),
  machine: fc.nat(1),
  secretId: fc.constantFrom('a', 'b'),
})
type Choice = typeof choice extends fc.Arbitrary<infer Value> ? Value : never

const step = fc.record({
  choice,
  server: fc.nat(1),
  fault: fc.constantFrom('none', 'failed', 'lost', 'overtaken', 'overtaken'),
  overtaking: choice,
})
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never

let example: PureExample
let machines: readonly Machine[]
beforeAll(async () => {
  example = await buildPureExample()
  machines = [await createMachine(), await createMachine()]
})
afterAll(() => example.remove())

/** Takes one of the two latest items, so that two calls often meet. */
const pickFrom = <Item>(items: Iterable<Item>, pick: number): Item | undefined => {
  const latest = [...items].slice(-2)
  return latest[pick % latest.length]
}

function tokenCall({ model }: World): Call {
  let token: string | undefined
  return {
    send: async (server) => (token = await server.createToken()),
    apply() {
      // Nobody knows a token whose answer was lost.
      if (token !== undefined) model.tokens.set(token, null)
      return 'ok'
    },
  }
}

function joinCall({ model, joined }: World, token: string, machine: number): Call {
  return {
    async send(server) {
      const node = await example.joinAt(server.port, token, machines[machine])
      expect(node.nodeId).toBe((joined.get(token) ?? node).nodeId)
      joined.set(token, node)
    },
    apply() {
      const node = model.tokens.get(token) ?? { machine, isEvicted: false, secretIds: new Set<string>() }
      model.tokens.set(token, node)
      if (node.machine !== machine) return 'TOKEN_EXHAUSTED'
      return node.isEvicted ? 'evicted' : 'ok'
    },
  }
}

let valueCount = 0

function secretCall({ model }: World, type: 'create' | 'remove' | 'update', id: string): Call {
  const value = `value ${++valueCount}`
  const fields = { create: { name: id, value, now: Date.now() }, update: { value, now: Date.now() }, remove: {} }
  return {
    send: (server) => server.run({ type, id, ...fields[type] }),
    apply() {
      if (type === 'create' && model.secrets.has(id)) return 'SECRET_EXISTS'
      if (type !== 'create' && !model.secrets.has(id)) return 'SECRET_UNKNOWN'
      const isGranted = [...model.tokens.values()].some((node) => node?.secretIds.has(id) === true)
      if (type === 'remove' && isGranted) return 'SECRET_IN_USE'
      if (type === 'remove') model.secrets.delete(id)
      else model.secrets.set(id, value)
      return 'ok'
    },
  }
}

function nodeCall({ model }: World, kind: 'evict' | 'grant' | 'release', joined: JoinedNode, secretId: string): Call {
  const { nodeId } = joined
  const node = model.tokens.get(joined.token)!
  const taskId = `${nodeId}-${secretId}`
  const calls: Record<typeof kind, Call> = {
    grant: {
      send: (server) => server.run({ type: 'grant', taskId, nodeId, references: [{ secretId, target: 'file' }] }),
      apply() {
        if (node.isEvicted) return 'evicted'
        if (!model.secrets.has(secretId)) return 'SECRET_UNKNOWN'
        node.secretIds.add(secretId)
        return 'ok'
      },
    },
    release: {
      send: (server) => server.run({ type: 'release', taskId }),
      apply() {
        node.secretIds.delete(secretId)
        return 'ok'
      },
    },
    evict: {
      send: (server) => server.evict(nodeId),
      apply() {
        node.isEvicted = true
        node.secretIds.clear()
        return 'ok'
      },
    },
  }
  return calls[kind]
}

/** A call that lacks its token or node becomes the call that provides it. */
function callOf(world: World, { kind, pick, machine, secretId }: Choice): Call {
  if (kind === 'create' || kind === 'update' || kind === 'remove') return secretCall(world, kind, secretId)
  const token = pickFrom(world.model.tokens.keys(), pick)
  if (kind === 'token' || token === undefined) return tokenCall(world)
  const node = pickFrom(world.joined.values(), pick)
  if (kind === 'join' || node === undefined) return joinCall(world, token, machine)
  return nodeCall(world, kind, node, secretId)
}

function refusalOf({ code, message }: Error & { readonly code?: string }): string {
  // The answer to a join does not name an error of the database.
  if (message.endsWith('REFUSED')) return OUTAGE
  return code ?? /evicted|TOKEN_\w+/.exec(message)?.[0] ?? message
}

const outcomeOf = (call: Call, server: ExampleServer): Promise<string> => call.send(server).then(() => 'ok', refusalOf)

async function expectPolls({ model, joined }: World, server: ExampleServer): Promise<void> {
  for (const node of [...joined.values()].slice(-2)) {
    const { isEvicted, secretIds } = model.tokens.get(node.token)!
    const values = [...secretIds].map((id) => model.secrets.get(id)!).sort()
    expect(await example.poll(server.port, node).catch(refusalOf)).toEqual(isEvicted ? 'evicted' : values)
  }
}

/** Runs the steps, and adds each fault and each outcome that has happened to `seen`. */
async function runSteps(steps: readonly Step[], seen: Set<string>): Promise<void> {
  const world: World = { model: { tokens: new Map(), secrets: new Map() }, joined: new Map() }
  const row = memoryRowStore()
  const replace = vi.fn<RowStore['replace']>(row.replace)
  const start = () => example.startServer({ store: { ...row, replace }, unlockKey: KEY, host: '127.0.0.1', port: 0 })
  const servers = [await start(), await start()]

  async function runStep({ choice, server, fault, overtaking }: Step): Promise<void> {
    const [own, other] = [servers[server]!, servers[1 - server]!]
    // A call that writes nothing meets no fault.
    const met: Step['fault'][] = []
    const overtakingOutcomes: [actual: string, expected: string][] = []
    replace.mockReset().mockImplementationOnce(async (version, next) => {
      met.push(fault)
      if (fault === 'failed') throw new Error(OUTAGE)
      if (fault === 'overtaken') {
        const call = callOf(world, overtaking)
        overtakingOutcomes.push([await outcomeOf(call, other), call.apply()])
      }
      const isStored = await row.replace(version, next)
      if (fault === 'lost') throw new Error(OUTAGE)
      return isStored
    })

    const call = callOf(world, choice)
    const outcome = await outcomeOf(call, own)
    for (const [actual, expected] of overtakingOutcomes) expect(actual).toBe(expected)
    const expected = met.includes('failed') ? OUTAGE : call.apply()
    expect(outcome).toBe(met.includes('lost') ? OUTAGE : expected)
    seen.add(`${met[0] ?? 'unwritten'}: ${expected}`)
    await expectPolls(world, servers[choice.pick % 2]!)
  }

  try {
    for (const each of steps) await runStep(each)
    replace.mockReset()
    servers.push(await start())
    for (const server of servers) await expectPolls(world, server)
  } finally {
    await Promise.all(servers.map((server) => server.close()))
  }
}

it('two servers answer as a plain model does, whatever happens to their writes', { timeout: 300_000 }, async () => {
  using _quiet = vi.spyOn(console, 'error').mockReturnValue()
  const seen = new Set<string>()
  const steps = fc.array(step, { minLength: 40, maxLength: 40 })
  await fc.assert(
    fc.property(steps, (each) => runSteps(each, seen)),
    { seed: 1, numRuns: 12, endOnFailure: true, plugins: [fc.unbiased()] },
  )
  // The seed must reach each fault, and the races that the rule is for.
  const races = ['overtaken: TOKEN_EXHAUSTED', 'overtaken: SECRET_UNKNOWN', 'overtaken: SECRET_IN_USE']
  expect([...seen]).toEqual(expect.arrayContaining([`failed: ${OUTAGE}`, 'lost: ok', ...races]))
})

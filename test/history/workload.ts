import type { Dice } from './dice.ts'
import type { Send } from './servers.ts'

/** A node that is never evicted. It reads the secrets, and has the tasks. */
export const READER = 'r'.repeat(25)
const LARGE_BYTES = 300_000
/** Names change after this many ticks, so that the history of each stays short. */
const TICKS_PER_NAME = 512

type Request = readonly [name: string, ...args: unknown[]]
interface Token {
  readonly id: string
  readonly token: string
}

export interface Workload {
  /** Makes a random call, or a few that belong together. */
  readonly step: () => Promise<unknown>
  /** For each key so far, a call that shows its state. */
  readonly probes: ReadonlyMap<string, Request>
}

export function createWorkload(call: Send, tick: () => number, { below, pick }: Dice): Workload {
  const [tokens, nodes]: [Token[], string[]] = [[], []]
  const probes = new Map<string, Request>()
  const probe = async (key: string) => await call(key, ...probes.get(key)!)
  const choose = (kind: 'secret' | 'task'): string => {
    const key = `${kind}-${Math.floor(tick() / TICKS_PER_NAME)}-${below(2)}`
    probes.set(key, kind === 'secret' ? ['read', READER, key] : ['assigned', key, READER])
    return key
  }
  const change = async (key: string, name: string, ...more: unknown[]) => await call(key, name, key, ...more)

  const join = async ({ id, token }: Token): Promise<void> => {
    const { value: nodeId } = await call(`token-${id}`, 'redeem', token)
    if (typeof nodeId !== 'string') return
    nodes.push(nodeId)
    probes.set(`node-${nodeId}`, ['read', nodeId, 'fixed'])
    await call(`node-${nodeId}`, 'sign', nodeId)
  }
  const raceForNewToken = async (): Promise<void> => {
    const made = (await call(null, 'create')).value as Token | undefined
    if (made === undefined) return
    tokens.push(made)
    probes.set(`token-${made.id}`, ['redeem', made.token])
    await Promise.all([join(made), join(made)])
  }
  const useToken = async (): Promise<void> => {
    const made = tokens.at(-1 - below(3))
    if (made !== undefined) await (below(2) === 0 ? join(made) : call(`token-${made.id}`, 'revoke', made.id))
  }
  const changeNode = async (): Promise<void> => {
    const id = nodes.at(-1 - below(3))
    if (id === undefined) return
    await call(`node-${id}`, pick(['evict', 'evict', 'sign']), id)
    await probe(`node-${id}`)
  }

  const weighted: readonly (readonly [weight: number, run: () => Promise<unknown>])[] = [
    [9, async () => await change(choose('secret'), 'put', `value ${tick()}`)],
    [2, async () => await change(choose('secret'), 'remove')],
    [1, async () => await call(null, 'put', 'large', `${tick()}`, LARGE_BYTES)],
    [9, async () => await change(choose('task'), pick(['grant', 'release']), READER)],
    [18, async () => await probe(choose(pick(['secret', 'task'] as const)))],
    [9, async () => await call('journal', 'append', tick(), below(60) === 0 ? LARGE_BYTES : below(6000))],
    [6, async () => await call('journal', 'tail')],
    [6, raceForNewToken],
    [3, useToken],
    [12, changeNode],
  ]
  const steps = weighted.flatMap(([weight, run]) => Array.from({ length: weight }, () => run))
  return { step: async () => await pick(steps)(), probes }
}

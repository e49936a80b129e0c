// Decides whether the results of concurrent calls could have come from one correct server.

/** One call of a history. `start` and `end` are ticks of one counter. */
export interface Call {
  /** The item that the call concerns, as `KIND-NAME` or `journal`. A call without a key is not judged. */
  readonly key: string | null
  readonly name: string
  readonly args: readonly unknown[]
  readonly start: number
  /** Infinite if the outcome is unknown. The call may then take effect at any later time, or never. */
  readonly end: number
  readonly value?: unknown
  readonly code?: string | undefined
  readonly message?: string
}

/** Returns the state after a call, or null if the call cannot have had its result in this state. The first is ''. */
type Model = (state: string, call: Call) => string | null

const only = (condition: boolean, state: string): string | null => (condition ? state : null)

const MODELS: Readonly<Record<string, Model>> = {
  secret: (state, { name, args, value, code }) => {
    if (code !== undefined) return only(code !== 'SECRET_UNKNOWN' || state === '', state)
    if (name === 'put') return String(args[1])
    return name === 'remove' ? only(state !== '', '') : only(value === state, state)
  },
  task: (state, { name, value, code }) => {
    if (code !== undefined) return state
    if (name === 'assigned') return only(value === (state === 'granted'), state)
    return name === 'grant' ? 'granted' : ''
  },
  token: (state, { name, code }) => {
    if (code !== undefined) return only(!code.startsWith('TOKEN') || state === 'spent', state)
    return only(name === 'revoke' || state === '', 'spent')
  },
  node: (state, { name, code }) => {
    if (code === 'NODE_UNKNOWN') return only(state !== 'member', state)
    if (code !== undefined) return only(code !== 'NODE_EVICTED' || state === 'evicted', state)
    if (name === 'evict') return 'evicted'
    return only(name === 'sign' ? state !== 'evicted' : state === 'member', 'member')
  },
}

const MAX_SEARCH_STEPS = 200_000

/** Searches for an order that fits the model and the times of the calls. Returns null if the search gives up. */
function isLinearizable(model: Model, calls: readonly Call[]): boolean | null {
  const seen = new Set<string>()
  const search = (state: string, left: readonly Call[]): boolean => {
    const firstEnd = Math.min(...left.map(({ end }) => end))
    if (firstEnd === Infinity) return true
    const mark = `${state} ${left.map(({ start }) => start).join()}`
    if (seen.has(mark) || seen.size >= MAX_SEARCH_STEPS) return false
    seen.add(mark)
    return left.some((call, at) => {
      const next = call.start < firstEnd ? model(state, call) : null
      return next !== null && (call.end < Infinity || next !== state) && search(next, left.toSpliced(at, 1))
    })
  }
  return search('', calls) || (seen.size < MAX_SEARCH_STEPS ? false : null)
}

function* judgeJournal(calls: readonly Call[], events: readonly unknown[]): Generator<string> {
  const places = new Map(events.map((id, at) => [id, at + 1]))
  if (places.size < events.length) yield 'the journal has an event twice'
  const ended = calls.filter(({ end }) => end < Infinity)
  if (ended.some(({ code, args }) => code !== undefined && places.has(args[0]))) yield 'the journal has a refused event'
  const shown = ended
    .filter(({ code }) => code === undefined)
    .map(({ name, args: [id], value, start, end }) => {
      const [length, last] = name === 'append' ? [places.get(id) ?? NaN, id] : (value as [number, unknown])
      return { length, last, start, end }
    })
  if (shown.some(({ length, last }) => events[length - 1] !== last)) yield 'the journal has lost an event'
  if (shown.some(({ length, start }) => shown.some((earlier) => earlier.end < start && earlier.length > length)))
    yield 'the journal has gone back in time'
}

export interface Verdict {
  readonly violations: readonly string[]
  /** The number of secrets, tasks, tokens and nodes. */
  readonly keys: number
  /** The number of those for which the search has given up. */
  readonly undecided: number
}

/** Judges a history, with the events that the journal has at its end. */
export function judge(history: readonly Call[], events: readonly unknown[]): Verdict {
  const byKey = new Map<string, Call[]>()
  for (const call of history.toSorted((a, b) => a.end - b.end || 0)) {
    if (call.key === null) continue
    if (!byKey.has(call.key)) byKey.set(call.key, [])
    byKey.get(call.key)!.push(call.end === Infinity ? { ...call, code: undefined } : call)
  }
  const violations = [...judgeJournal(byKey.get('journal') ?? [], events)]
  byKey.delete('journal')
  let undecided = 0
  for (const [key, calls] of byKey) {
    const result = isLinearizable(MODELS[key.split('-')[0]!]!, calls)
    if (result === null) undecided += 1
    if (result === false) violations.push(`the calls for ${key} are not linearizable`)
  }
  return { violations, keys: byKey.size, undecided }
}

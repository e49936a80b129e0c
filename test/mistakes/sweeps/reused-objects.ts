// The host reuses each argument as soon as the call returns or awaits, and each result as soon as it has it.
// Bytes are overwritten, and the outcome must stay the same. Each field of other data becomes a trap, so a late read is
// found whatever the host would have written there. The entry itself goes on with copies.
import { type Entry, runEntry, SEED, type Sweep } from '../support/entry.ts'
import { fieldsOf, hasCalls, isData, mapData } from '../support/values.ts'
import { type Around, whenDone } from '../support/watch.ts'
import { differing, lastingDifferences, type Outcome, record } from './outcome.ts'

type Undo = () => void
type Reused = Map<object, string>

function wipe(bytes: Uint8Array): Undo {
  const before = Uint8Array.from(bytes)
  bytes.fill(SEED - 1)
  return () => bytes.set(before)
}

/** Reports each use of a field. The prototype reports the methods of a list, and the fields that a host could add. */
function trap(value: object, report: (key: string) => void): Undo {
  const prototype = Object.getPrototypeOf(value) as object | null
  const fields = Object.getOwnPropertyDescriptors(value)
  for (const [key, field] of Object.entries(fields)) {
    const get = (): unknown => {
      report(key)
      return field.get ? field.get.call(value) : field.value
    }
    const set = (next: unknown): void => {
      report(key)
      field.value = next
    }
    Reflect.defineProperty(value, key, { get, set })
  }
  const get = (target: object, key: string | symbol, self: unknown): unknown => {
    report(String(key))
    return Reflect.get(target, key, self)
  }
  Reflect.setPrototypeOf(value, new Proxy(Object.create(prototype) as object, { get }))
  return () => {
    Reflect.setPrototypeOf(value, prototype)
    for (const [key, field] of Object.entries(fields))
      if (field.configurable === true) Reflect.defineProperty(value, key, field)
  }
}

interface Plan {
  readonly isExcepted: (place: string) => boolean
  readonly wipes: (place: string) => boolean
  readonly report?: (place: string) => void
}

function createHost({ isExcepted, wipes, report }: Plan) {
  const undos = new Map<object, Undo>()
  const spared = new WeakSet<object>()

  /** What is left out in one place is also left out wherever the entry passes it. */
  function spare(value: unknown): void {
    if (!isData(value) || spared.has(value)) return
    spared.add(value)
    for (const [, field] of fieldsOf(value)) spare(field)
  }

  /** Copies data, and notes the side that the SDK has seen: the copy of an argument, or the original of a result. */
  function copy(value: unknown, place: string, side: 'argument' | 'result', reused: Reused): unknown {
    if (isExcepted(place)) spare(value)
    if (undos.has(value as object) && !(value instanceof Uint8Array)) fieldsOf(value as object)
    if (!isData(value) || spared.has(value) || (side === 'result' && hasCalls(value))) return value
    // The `slice` of a Buffer is no copy, so a Buffer is the harder argument.
    const source = side === 'argument' && value instanceof Uint8Array ? Buffer.from(value) : value
    const made = mapData(source, place, (field, path) => copy(field, path, side, reused))
    reused.set(side === 'argument' ? made : value, place)
    return made
  }

  function reuse(reused: Reused): void {
    for (const [value, place] of reused) {
      if (undos.has(value) || spared.has(value)) continue
      const isList = Symbol.iterator in value
      if (value instanceof Uint8Array) {
        if (wipes(place)) undos.set(value, wipe(value))
      } else if (report)
        undos.set(
          value,
          trap(value, (key) => report(isList ? place : `${place}.${key}`)),
        )
    }
  }

  const restore = (): void => {
    for (const undo of [...undos.values()].reverse()) undo()
  }
  return { spare, copy, reuse, restore }
}

async function run(entry: Entry, plan: Plan): Promise<Outcome> {
  const { spare, copy, reuse, restore } = createHost(plan)
  const outcome: Outcome = new Map()
  const counts = new Map<string, number>()
  let hasEnded = false

  const around: Around = ({ name, kind, parent }, given, proceed) => {
    if (hasEnded) return proceed(given)
    counts.set(name, (counts.get(name) ?? 0) + 1)
    const path = `${name} #${counts.get(name)}`
    const [before, after]: [Reused, Reused] = [new Map(), new Map()]
    const passed = given.map((one, at) =>
      copy(one, `${name} ${at}`, kind === 'callback' ? 'result' : 'argument', before),
    )
    if (kind === 'callback') record(outcome, path, passed)
    const result = proceed(passed)
    reuse(before)
    if (kind === 'callback') return result
    return whenDone(result, (value) => {
      // An exported constant, such as an initial state.
      if (hasEnded || (kind === 'property' && parent === undefined)) spare(value)
      const own = copy(value, `${name} result`, 'result', after)
      record(outcome, path, hasCalls(own) ? 'calls' : own)
      reuse(after)
      return own
    })
  }

  try {
    record(outcome, 'the result of the entry', await runEntry(entry, around))
    return outcome
  } finally {
    hasEnded = true
    restore()
  }
}

export const reusedObjects: Sweep = async (entry, isExcepted) => {
  const findings = new Map<string, string>()
  const wiped = new Set<string>()
  const report = (place: string): void => {
    if (findings.has(place) || isExcepted(place)) return
    const reader = /packages\/[^\n)]+/.exec(new Error(place).stack ?? '')?.[0]
    findings.set(place, reader === undefined ? 'is shared with a later result' : `is used later, at ${reader}`)
  }
  const undisturbed = async () => await run(entry, { isExcepted, wipes: () => false })
  const disturbed = async (wipes = (place: string) => wiped.add(place).size > 0): Promise<Outcome> =>
    await run(entry, { isExcepted, wipes, report }).catch((error: unknown) => new Map([['error', String(error)]]))

  const expected = await undisturbed()
  const paths = await lastingDifferences(expected, disturbed, undisturbed)
  for (const place of paths.length > 0 ? wiped : []) {
    const outcome = await disturbed((one) => one === place)
    const [path] = differing(expected, outcome, paths)
    if (path !== undefined)
      findings.set(place, `is wiped, which changes: ${(outcome.get('error') as string | undefined) ?? path}`)
  }
  if (paths.length > 0 && findings.size === 0) findings.set(paths[0]!, 'changes')
  return [...findings].map((finding) => finding.join(' '))
}

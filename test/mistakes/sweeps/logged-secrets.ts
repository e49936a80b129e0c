// The host logs each result, error, event and warning. It logs its blocks again after each of their calls.
import { inspect } from 'node:util'
import { seededRandom } from '../../support/seeded-random.ts'
import { collectWarnings } from '../../support/warnings.ts'
import { runEntry, SECRET, SEED, type Sweep } from '../support/entry.ts'
import { fieldsOf, hasCalls, isData, replaceIn } from '../support/values.ts'
import { type Around, type Call, raw } from '../support/watch.ts'

export type Lines = (readonly [place: string, text: string])[]

const KNOWN_FORMS = /PRIVATEKEY-----(\\n|['+])*[\w+/]{20}|SWM(TKN|KEY)-\d-[\w+/-]{20}/
const hex = (length: number): string => Buffer.from(seededRandom(SEED).bytes(length)).toString('hex').slice(length)
const TOKEN = `SWMTKN-1-${hex(50)}-${hex(25)}`
const WHOLE = { depth: 12, maxArrayLength: null, maxStringLength: null, breakLength: Number.POSITIVE_INFINITY }

/** Prints without white space, and without the indexes that JSON gives to bytes. */
export function print(value: unknown): string {
  let text = inspect(value, WHOLE)
  try {
    text += JSON.stringify(value, (_, one: unknown) => (typeof one === 'bigint' ? String(one) : one))
  } catch {
    // A value with a cycle has no JSON.
  }
  return text.replaceAll(/\s|"\d+":/g, '')
}

function formsOf(canary: string | Uint8Array): string[] {
  const bytes = Buffer.from(canary)
  const encoded = (['latin1', 'hex', 'base64', 'base64url'] as const).map((encoding) => bytes.toString(encoding))
  return [...encoded, bytes.join(',')].map((form) => form.replaceAll(/\s|=+$/g, ''))
}

/** Yields the arguments with a token in place of one value, or as the name of a further option. */
function* misplaced(name: string, given: unknown[]): Generator<readonly [string, unknown[]]> {
  for (const [at, argument] of given.entries()) {
    const wrongs = new Map<string, unknown[]>()
    replaceIn(argument, `${name} ${at}`, (value, path) => {
      // A call may read only one item of a list, which a random id chooses. So one wrong list has a token in each item.
      const inside = Array.isArray(value)
        ? [[TOKEN], value.map(() => TOKEN)]
        : isData(value) && !(Symbol.iterator in value)
          ? [{ ...value, [TOKEN]: '' }]
          : []
      if (!wrongs.has(path)) wrongs.set(path, [TOKEN, ...inside])
      // Deeper fields belong to states, which no host writes by hand.
      return path.slice(name.length).split('.').length > 2 ? null : value
    })
    for (const [place, values] of wrongs)
      for (const wrong of values)
        yield [
          place,
          given.with(
            at,
            replaceIn(argument, `${name} ${at}`, (value, path) => (path === place ? wrong : value)),
          ),
        ]
  }
}

export const loggedSecrets: Sweep = async (entry, isExcepted) => {
  const warnings = collectWarnings('')
  const forms = formsOf(SECRET)
  const lines: Lines = []
  const blocks = new Map<Call | undefined, unknown>()
  const repeats = new Map<string, (() => unknown)[]>()

  function log(place: string, value: unknown): void {
    if (isExcepted(place)) return
    const isRecord = isData(value) && !hasCalls(value) && !(Symbol.iterator in value)
    if (isRecord) for (const [key, field] of fieldsOf(value)) log(`${place}.${key}`, field)
    lines.push([place, print(isRecord ? Object.keys(value) : raw(value))])
  }

  const around: Around = (call, given, proceed) => {
    const { name, kind, parent } = call
    if (kind === 'callback') {
      for (const [at, value] of given.entries()) log(`${name} ${at}`, value)
      return proceed(given)
    }
    for (const [place, wrong] of entry.isPure ? misplaced(name, given) : [])
      repeats.set(place, [...(repeats.get(place) ?? []), () => proceed(wrong)])
    const done = (value: unknown): unknown => {
      log(`${name} result`, value)
      if (hasCalls(value)) blocks.set(call, value)
      if (parent && kind === 'call' && blocks.has(parent)) log(`${parent.name} result`, blocks.get(parent))
      return value
    }
    const failed = (error: unknown): never => {
      log(`${name} error`, error)
      throw error
    }
    try {
      const result = proceed(given)
      return result instanceof Promise ? result.then(done, failed) : done(result)
    } catch (error) {
      return failed(error)
    }
  }

  const canary = <Value extends string | Uint8Array>(value: Value): Value => {
    forms.push(...formsOf(value))
    return value
  }
  await runEntry(entry, around, { log, canary })
  for (const [place, calls] of [...repeats])
    for (const call of calls) await (async () => await call())().catch((error: unknown) => log(`${place} error`, error))
  log('warning', warnings())
  return leaksIn(lines, forms)
}

/** Returns a finding for each place whose text has a canary. */
export function leaksIn(lines: Lines, forms = formsOf(SECRET)): string[] {
  const findings = new Map<string, string>()
  for (const [place, text] of lines) {
    const at = Math.max(text.search(KNOWN_FORMS), ...forms.map((form) => text.indexOf(form)))
    if (at >= 0) findings.set(place, `${place} prints ${text.slice(Math.max(0, at - 60), at + 12)}`)
  }
  return [...findings.values()]
}

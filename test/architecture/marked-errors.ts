// Finds a marked secret in all that an error shows.
import { inspect } from 'node:util'
import * as fc from 'fast-check'
import * as tokens from 'leastwise/tokens/parts'
import { expect, it } from 'vitest'

/** What must never be found: sixteen bytes that are text as well, so that every kind of input can carry them. */
export const MARK = 'mArKeD/S3cReT+zQ'
export const MARKED = new TextEncoder().encode(MARK)
/** So many bytes in a row give a mark away; fewer are found by chance. */
const WINDOW = 8

const base36 = (bytes: Uint8Array): string => BigInt(`0x${Buffer.from(bytes).toString('hex')}`).toString(36)

/** The ways in which software writes bytes down, for each part of the mark that is long enough. */
const FORMS: readonly string[] = Array.from({ length: MARKED.length - WINDOW + 1 }, (_, at) =>
  MARKED.subarray(at, at + WINDOW),
)
  .flatMap((part) => {
    const hex = Buffer.from(part).toString('hex')
    const pairs = hex.match(/../g) ?? []
    const cores = [0, 1, 2].map((shift) =>
      Buffer.concat([Buffer.alloc(shift), part])
        .toString('base64')
        .replaceAll('=', '')
        .slice(shift === 0 ? 0 : 4, -1),
    )
    return [
      Buffer.from(part).toString('latin1').toLowerCase(),
      hex,
      pairs.join(' '),
      pairs.join(':'),
      [...part].join(','),
      [...part].join(', '),
      ...cores.map((core) => core.toLowerCase()),
      ...cores.map((core) => core.replaceAll('+', '-').replaceAll('/', '_').toLowerCase()),
    ]
  })
  .concat(base36(MARKED), base36(MARKED).slice(1, -2))

/** Everything that a log, a crash report or a debugger would show of what was thrown. */
export function shown(thrown: unknown, seen = new Set<unknown>()): string {
  if (typeof thrown !== 'object' || thrown === null) return String(thrown)
  if (seen.has(thrown)) return ''
  seen.add(thrown)
  const texts = [
    inspect(thrown, {
      showHidden: true,
      getters: true,
      depth: Number.POSITIVE_INFINITY,
      maxArrayLength: null,
      maxStringLength: null,
    }),
    JSON.stringify(thrown),
    // An object without a prototype has no text of its own.
    thrown instanceof Error ? String(thrown) : '',
  ]
  for (
    let at: object | null = thrown;
    at !== null && at !== Object.prototype;
    at = Object.getPrototypeOf(at) as object | null
  ) {
    for (const name of Reflect.ownKeys(at)) {
      const value: unknown = Reflect.get(at, name, thrown)
      if (typeof value === 'function') continue
      texts.push(shown(value, seen))
    }
  }
  return texts.join('\n')
}

export function leaksIn(text: string): readonly string[] {
  const lower = text.toLowerCase().replaceAll(/\s*\n\s*/g, ' ')
  return FORMS.filter((form) => lower.includes(form))
}

/** What an act threw; `null` when it went well. */
export async function thrownBy(act: () => unknown): Promise<{ readonly error: unknown } | null> {
  try {
    await act()
    return null
  } catch (error) {
    return { error }
  }
}

/** An act that must be refused, and the refusal shows nothing of the mark. */
export async function refusedInSilence(act: () => unknown): Promise<void> {
  const thrown = await thrownBy(act)
  expect(thrown, 'nothing was refused').not.toBeNull()
  expect(thrown?.error).toBeInstanceOf(Error)
  expect(leaksIn(shown(thrown?.error))).toEqual([])
}

export const marked = (sizeBytes: number): Uint8Array<ArrayBuffer> => {
  const bytes = new Uint8Array(sizeBytes)
  for (let at = 0; at < sizeBytes; at += 1) bytes[at] = MARKED[at % MARKED.length]!
  return bytes
}

/** A token that is in order, and whose secret is the mark. */
export const { token: markedToken } = tokens.createJoinToken({
  trustDigest: new Uint8Array(32),
  random: { bytes: (length) => marked(length) },
})

/** A function that reads text from outside, with an input that it takes. */
export type TextParser = readonly [name: string, good: string, parse: (text: string) => unknown]

export function testTextParsers(parsers: readonly TextParser[]): void {
  it.each(parsers)('%s keeps a mark that stands anywhere in its input to itself', async (_name, good, parse) => {
    parse(good)
    const place = fc.tuple(fc.nat(good.length), fc.nat(good.length), fc.string({ maxLength: 4 }))
    await fc.assert(
      fc.property(place, async ([from, cut, more]) => {
        const input = good.slice(0, from) + more + MARK + good.slice(Math.max(from, cut))
        const thrown = await thrownBy(() => parse(input))
        if (thrown !== null) expect(leaksIn(shown(thrown.error))).toEqual([])
      }),
      { numRuns: 60 },
    )
  })

  it.each(parsers)('%s refuses what is nothing but marks, and says none of it', async (_name, _good, parse) => {
    await refusedInSilence(() => parse(`/${MARK.repeat(3)}\u0000`))
    await refusedInSilence(() => parse(`\u0000${MARK.repeat(20_000)}`))
  })
}

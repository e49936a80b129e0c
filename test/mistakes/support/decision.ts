import { expect, it, type TestOptions } from 'vitest'
import { collectWarnings } from '../../support/warnings.ts'
import { type Lines, leaksIn, print } from '../sweeps/logged-secrets.ts'
import { mistakesIn } from './mistakes.ts'
import { type Accepted, type EXCEPTIONS, REASONS } from './reasons.ts'
import { hasCalls, isData, mapData } from './values.ts'

/** An entry of the catalogue for a security decision, with an input that it must refuse. */
export interface Decision<Input> {
  readonly bad: Input
  /** The change with which the input is accepted. It proves that `bad` is refused for the intended reason. */
  readonly good: NoInfer<{ readonly [Field in keyof Input]?: unknown }>
  /** Refuses by throwing, or by returning `false` or `null`. */
  readonly run: (input: Input) => unknown
  /** The fields whose own fields get mistakes too. */
  readonly nested?: readonly string[]
  /** Further mistakes by name, as changes to `bad`. */
  readonly more?: Readonly<Record<string, object>>
  /** Limits that other calls take. Each is added to the good input, and must cause a warning or a refusal. */
  readonly foreign?: object
  /** Exactly the mistakes with which `bad` is accepted. */
  readonly accepts?: Accepted
  /** Why the objects in `bad` may not be filled with `good` while the call runs. */
  readonly reused?: keyof typeof EXCEPTIONS
}

/** Returns the expected outcome of each accepted mistake. */
const outcomesOf = (accepts: Accepted): Record<string, string> =>
  Object.fromEntries(
    Object.entries(accepts).flatMap(([key]) => {
      const [field = '', mistakes = ''] = key.split(': ')
      return mistakes.split(', ').map((mistake) => [`${field}: ${mistake}`, 'accepts'])
    }),
  )

const isReusable = (value: unknown): value is object => isData(value) && !hasCalls(value)
const copyOf = (value: unknown): unknown => (isReusable(value) ? mapData(value, '', copyOf) : value)

/** Writes the fields of the next call into the objects of a call that still runs. */
function fillIn(target: object, next: object): void {
  if (Array.isArray(target) && Array.isArray(next)) target.length = next.length
  for (const [key, value] of Object.entries<unknown>({ ...next })) {
    const present: unknown = Reflect.get(target, key)
    if (isReusable(present) && isReusable(value)) fillIn(present, value)
    else Reflect.set(target, key, value)
  }
}

async function tryMistakes<Input extends object>(row: Decision<Input>): Promise<void> {
  const { bad, good, run, nested = [], more = {}, foreign = {}, accepts = {} } = row
  const warnings = collectWarnings('LEASTWISE_UNCHECKED')
  const decide = async (input: object): Promise<string> => {
    const before = warnings().length
    const result = await run(input as Input)
    if (result === false || result === null) return 'refuses'
    return warnings().length > before ? 'warns' : 'accepts'
  }
  const logged: Lines = []
  const outcomeOf = async (input: object): Promise<string> =>
    await decide(input).catch((error: unknown) => {
      logged.push(['an error', print(error)])
      return 'refuses'
    })

  expect(await outcomeOf(bad), 'the bad input').toBe('refuses')
  expect(await decide({ ...bad, ...good }), 'the good input').toBe('accepts')
  expect(warnings(), 'warnings without a mistake').toEqual([])

  const found: Record<string, string> = {}
  const further = Object.entries(more).map(([name, change]) => [name, { ...bad, ...change }] as const)
  for (const [name, input] of [...mistakesIn(bad, nested), ...further]) {
    const outcome = await outcomeOf(input)
    if (outcome !== 'refuses') found[name] = outcome
  }
  for (const [name, value] of Object.entries<unknown>({ ...foreign }))
    if ((await outcomeOf({ ...bad, ...good, [name]: value })) === 'accepts') found[`${name}: foreign`] = 'accepts'
  const reused = mapData(bad, '', copyOf)
  const running = outcomeOf({ ...reused })
  if (row.reused === undefined) fillIn(reused, good)
  if ((await running) !== 'refuses') found['input: reused'] = 'accepts'

  expect(leaksIn([...logged, ['a warning', print(warnings())]])).toEqual([])
  expect(found, `fix each new mistake, or give it a reason: ${Object.keys(REASONS).join(', ')}`).toEqual(
    outcomesOf(accepts),
  )
}

/** Declares a test that makes one mistake at a time. Give a function if the row needs servers or files of its own. */
export function decision<Input extends object>(
  title: string,
  row: Decision<Input> | (() => Promise<Decision<Input>>),
  options: TestOptions = {},
): void {
  it(`${title}, despite a caller's mistake`, options, async () => {
    await tryMistakes(typeof row === 'function' ? await row() : row)
  })
}

/** Calls a function with arguments that its type forbids. */
export const callWith = (call: (...given: never[]) => unknown, ...given: readonly unknown[]): unknown =>
  Reflect.apply(call, undefined, given)

/** Calls a function with its options last. Their field `argument` becomes a surplus argument, if they have it. */
export function callWithSurplus(
  call: (...given: never[]) => unknown,
  first: readonly unknown[],
  given: object,
): unknown {
  const { argument, ...options } = given as { readonly argument?: unknown }
  return callWith(call, ...first, options, ...('argument' in given ? [argument] : []))
}

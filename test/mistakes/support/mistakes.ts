// The ordinary mistakes of a caller in plain JavaScript, and the changes that a database makes to stored values.

type Mistake = readonly [name: string, value: unknown]

const YEAR_2001 = 1e12

/** The product may ignore the promise, so its rejection must not end the test run. */
const asynchronous =
  (call: (...given: unknown[]) => unknown) =>
  (...given: unknown[]): unknown => {
    const result = (async () => await call(...given))()
    result.catch(() => undefined)
    return result
  }

/** A promise of a library such as Bluebird, or a query of an ORM. It has only the method `then`. */
function thenable(value: unknown): object {
  const promise = Promise.resolve(value)
  return Object.create(
    new Proxy({}, { get: (_, name) => (name === 'then' ? promise.then.bind(promise) : undefined) }),
  ) as object
}

const returningThenable =
  (call: (...given: unknown[]) => unknown) =>
  (...given: unknown[]): unknown =>
    thenable(asynchronous(call)(...given))

const isFunction = (value: unknown): value is (...given: unknown[]) => unknown => typeof value === 'function'

function* ofNumber(value: number): Generator<Mistake> {
  yield ['NaN', Number.NaN]
  yield ['text', String(value)]
  yield ['bigint', BigInt(value)]
  if (value < YEAR_2001) return
  yield ['Date', new Date(value)]
  yield ['ISO text', new Date(value).toISOString()]
  yield ['function', () => value]
  yield ['seconds', Math.floor(value / 1000)]
}

function* ofObject(value: object): Generator<Mistake> {
  if (Array.isArray(value)) {
    yield ['empty', []]
    yield ['first item', value[0]]
    if (typeof value[0] === 'string') yield ['text', JSON.stringify(value)]
  }
  if ('verify' in value && isFunction(value.verify)) {
    yield ['async', { verify: asynchronous(value.verify) }]
    yield ['thenable', { verify: returningThenable(value.verify) }]
  }
  const json = JSON.stringify(value, (_, one: unknown) => (typeof one === 'bigint' ? String(one) : one))
  yield ['after JSON', JSON.parse(json)]
}

function* ofValue(value: unknown): Generator<Mistake> {
  yield ['undefined', undefined]
  yield ['null', null]
  yield isFunction(value) ? ['async', asynchronous(value)] : ['promise', Promise.resolve(value)]
  yield ['thenable', isFunction(value) ? returningThenable(value) : thenable(value)]
  if (typeof value === 'number') yield* ofNumber(value)
  if (typeof value === 'boolean') yield ['text', String(value)]
  if (typeof value === 'object' && value !== null) yield* ofObject(value)
  if (typeof value !== 'string') return
  yield ['empty', '']
  yield ['list', [value]]
}

/**
 * Yields copies of the input with one mistake each, under names such as `now: NaN`.
 *
 * @param nested - The fields whose own fields get mistakes too.
 */
export function* mistakesIn(input: object, nested: readonly string[]): Generator<readonly [string, object]> {
  for (const [field, value] of Object.entries<unknown>({ ...input })) {
    const others = Object.fromEntries(Object.entries(input).filter(([name]) => name !== field))
    yield [`${field}: omitted`, others]
    yield [`${field}: misspelt`, { ...others, [field.endsWith('s') ? field.slice(0, -1) : `${field}s`]: value }]
    for (const [name, wrong] of ofValue(value)) yield [`${field}: ${name}`, { ...others, [field]: wrong }]
    if (!nested.includes(field)) continue
    for (const [name, wrong] of mistakesIn(value as object, nested))
      yield [`${field}.${name}`, { ...others, [field]: wrong }]
  }
}

export const pass = (): void => undefined

export const refuse = (): void => {
  throw new Error('refused')
}

/** The mistakes of an authorizer that returns its refusal. */
export const returnedRefusals = (field: string): Record<string, object> => ({
  [`${field}: returns false`]: { [field]: () => false },
  [`${field}: returns a function`]: { [field]: () => refuse },
  [`${field}: returns an error`]: { [field]: () => new Error('refused') },
})

import { keepCommand } from '@leastwise/log/app-state/keep-command.ts'
import { describe, expect, it } from 'vitest'

const MARK = Symbol('mark')

/** Returns a function that shows what `decide` would get now. */
function keep<Command>(command: Command): () => Command {
  const withCommand = keepCommand(command)
  return () => withCommand((kept) => kept)
}

const withGetter = (get: () => unknown): object => Object.defineProperty({}, 'value', { get, enumerable: true })

it.each<[string, (bytes: Uint8Array) => unknown]>([
  ['bytes', (bytes) => bytes.slice()],
  ['an ArrayBuffer', (bytes) => bytes.slice().buffer],
  ['a list', (bytes) => [...bytes]],
  ['nested data', (bytes) => ({ ids: new Set(bytes) })],
])('a command keeps the content of a getter that builds %s', (_, build) => {
  const bytes = Uint8Array.of(7)
  const command = withGetter(() => build(bytes))
  const kept = keep(command)
  bytes.fill(0)
  expect(kept()).toStrictEqual({ value: build(Uint8Array.of(7)) })
})

describe.each<[string, () => object]>([
  ['plain data', () => ({ empty: [], none: null, nan: Number.NaN })],
  ['bytes', () => ({ value: Uint8Array.of(1) })],
  ['a symbol', () => ({ [MARK]: 1 })],
  ['a sparse array', () => Object.assign(new Array<number>(2), { 0: 1, name: 'a' })],
  ['the key __proto__', () => JSON.parse('{ "__proto__": { "admin": true } }') as object],
  ['many objects', () => Array.from({ length: 40 }, (_, at) => ({ at }))],
])('a kept command with %s', (_, more) => {
  const create = () => {
    const user = { roles: ['guest'] }
    return { user, owner: user, more: more() }
  }

  it.each<[string, (command: ReturnType<typeof create>) => unknown]>([
    ['a changed item', ({ user }) => user.roles.fill('admin')],
    ['a longer array', ({ user }) => Reflect.set(user.roles, 'length', 2)],
    ['a new field', ({ user }) => Reflect.set(user, 'admin', true)],
    ['a new hidden field', ({ user }) => Reflect.defineProperty(user, 'admin', { value: true })],
    ['a new symbol', ({ user }) => Reflect.set(user, MARK, true)],
    ['a new prototype', ({ user }): boolean => Reflect.setPrototypeOf(user, { admin: true })],
    ['a removed field', (command) => Reflect.deleteProperty(command, 'owner')],
  ])('is the same object, and after %s a copy from before', (_change, change) => {
    const command = create()
    const kept = keep(command)
    expect(kept()).toBe(command)
    change(command)
    const copy = kept()
    expect(copy).not.toBe(command)
    expect(copy).toStrictEqual(create())
    expect(copy.owner).toBe(copy.user)
  })
})

it.each([
  [1, {}],
  [{}, 1],
])('a command keeps %j inside the result of a getter, although the host changes it to %j', (before, after) => {
  let value: unknown = before
  const command = {
    get terms() {
      return { value }
    },
  }
  const kept = keep(command)
  value = after
  expect(kept().terms).toEqual({ value: before })
})

it('the parts of a command that the host has not changed keep their identity', () => {
  const user = { name: 'ada' }
  const request = { status: 'new', user, token: Uint8Array.of(1) }
  const kept = keep({ user, requests: new Map([[user, [request]]]) })
  request.status = 'pending'
  expect(kept().user).toBe(user)
  const [keptRequest] = kept().requests.get(user)!
  expect(keptRequest!.status).toBe('new')
  expect(keptRequest!.user).toBe(user)
  expect(keptRequest!.token).toBe(request.token)

  user.name = 'root'
  expect(kept().user).toEqual({ name: 'ada' })
})

it.each([false, true])(
  'refuses a decide that changes its command, also after a change by the host: %s',
  (isChanged) => {
    const command = { amount: 1, jobs: ['invoice'] }
    const withCommand = keepCommand(command)
    if (isChanged) command.amount = 2
    expect(() => withCommand(({ jobs }) => jobs.pop())).toThrow('decide has changed its command')
  },
)

it('refuses a decide that changes a command of a class, and passes one that only reads it', () => {
  class Claim {
    hasWon = false
    get isOpen() {
      return !this.hasWon
    }
    win() {
      this.hasWon = true
    }
  }
  const claim = new Claim()
  const withCommand = keepCommand(claim)
  expect(withCommand((given) => [given === claim, given.isOpen])).toEqual([true, true])
  expect(() => withCommand((given) => given.win())).toThrow('decide has changed its command')
})

it('an unchanged object with inherited fields keeps its identity', () => {
  const user = Object.create({ role: 'guest' }) as object
  expect(keep({ user })().user).toBe(user)
})

it('a getter that counts is no change by decide, and keeps its first result', () => {
  let count = 0
  const kept = keep(withGetter(() => count++))
  expect([kept(), kept()]).toEqual([{ value: 0 }, { value: 0 }])
})

it('a getter that has begun to throw keeps its first result', () => {
  let divisor = 1n
  const kept = keep(withGetter(() => 6n / divisor))
  divisor = 0n
  expect(kept()).toEqual({ value: 6n })
})

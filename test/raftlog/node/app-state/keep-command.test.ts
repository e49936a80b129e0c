import { keepCommand } from '@leastwise/raftlog/node/internal'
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
  expect(kept()).toBe(command)
  bytes.fill(0)
  expect(kept()).toStrictEqual({ value: build(Uint8Array.of(7)) })
})

it.each<[string, (count: number) => unknown]>([
  ['counts', (count) => [count]],
  ['gives the time', (count) => new Date(count)],
  ['throws', (count) => BigInt(count + 0.5)],
])('a command keeps its identity with a getter that %s', (_, read) => {
  let count = 0
  const command = withGetter(() => read(count++))
  expect(Object.is(keep(command)(), command)).toBe(true)
})

it('a getter that builds objects with cycles costs few reads of each', () => {
  let reads = 0
  const command = withGetter(() => {
    const all: object[] = []
    const get = () => {
      reads++
      return all
    }
    all.push(...Array.from({ length: 10 }, () => withGetter(get)))
    return all
  })
  expect(Object.is(keep(command)(), command)).toBe(true)
  expect(reads).toBeLessThan(200)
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

it('each run of decide writes into the command, until the host changes it', () => {
  const command = Object.assign(Object.create({ queue: 'mail' }) as object, { amount: 1, job: '' })
  const withCommand = keepCommand(command)
  for (const job of ['invoice', 'refund']) withCommand((kept) => Object.assign(kept, { job }))
  expect(command.job).toBe('refund')
  command.amount = 1000
  expect(withCommand(({ amount }) => amount)).toBe(1)
})

it('decide fills a list that several waiting commands share', () => {
  const seen: string[] = []
  const waiting = ['ada', 'bo'].map((name) => keepCommand({ name, seen }))
  for (const withCommand of waiting) withCommand((kept) => kept.seen.push(kept.name))
  expect(seen).toEqual(['ada', 'bo'])
})

it('a second run of decide gets the input that the first one has used up', () => {
  const create = () => ({ amount: 10, items: [1], tags: new Set(['a']), seats: new Map([['ada', 1]]) })
  const command = create()
  const withCommand = keepCommand(command)
  withCommand((kept) => {
    Object.assign(kept, { amount: 9, fee: 1 })
    kept.items.pop()
    kept.tags.clear()
    kept.seats.clear()
  })
  expect(withCommand((kept) => kept)).toBe(command)
  expect(command).toStrictEqual(create())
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

it('each run of decide gets its whole input, although the host has changed a part of the command', () => {
  const command = { changed: [1], unchanged: [2], claimed: [] as string[] }
  const withCommand = keepCommand(command)
  command.changed.push(9)
  for (const job of ['invoice', 'refund']) {
    const input = withCommand(({ changed, unchanged, claimed }) => {
      claimed.push(job)
      return [...changed.splice(0), ...unchanged.splice(0)]
    })
    expect(input).toEqual([1, 2])
  }
  expect(command).toEqual({ changed: [1, 9], unchanged: [], claimed: ['refund'] })
})

it('commands that lose a race together get back the list that they share', () => {
  const journal = {}
  const items = ['a', 'b', 'c']
  const batch = [keepCommand({ items }, journal), keepCommand({ items }, journal)]
  for (let attempt = 0; attempt < 3; attempt += 1)
    expect(batch.map((withCommand) => withCommand((kept) => kept.items.shift()))).toEqual(['a', 'b'])
  expect(items).toEqual(['c'])
})

it('a lost race does not undo what the decide of another journal has written', () => {
  const seen: string[] = []
  const loser = keepCommand({ seen }, {})
  loser(() => undefined)
  keepCommand({ seen }, {})((kept) => kept.seen.push('winner'))
  loser((kept) => kept.seen.push('loser'))
  expect(seen).toEqual(['winner', 'loser'])
})

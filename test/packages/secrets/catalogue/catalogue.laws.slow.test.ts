import * as fc from 'fast-check'
import {
  type Assignments,
  assignmentsOf,
  catalogueHistory,
  completeSet,
  createHold,
  type GrantedTask,
  listSecrets,
  type SecretCatalogueCommand,
  type SecretCatalogueState,
  SecretsError,
  secretCatalogue,
} from 'leastwise/secrets'
import { expect, it } from 'vitest'
import { inspectSecret, secretVersions } from '../../../../packages/secrets/src/catalogue/catalogue-queries.ts'
import { incrementalSet } from '../assignments/incremental-set.ts'
import { bytesOf, createSecret, driveCatalogue, textOf } from './catalogue-driver.ts'

const SECRETS = ['s0', 's1', 's2', 's3', 's4']
const TASKS = ['t0', 't1', 't2', 't3', 't4', 't5']
const NODES = ['n0', 'n1', 'n2']
const secretId = fc.constantFrom(...SECRETS)
const taskId = fc.constantFrom(...TASKS)
const nodeId = fc.constantFrom(...NODES)

const command: fc.Arbitrary<SecretCatalogueCommand> = fc.oneof(
  fc.record({
    type: fc.constant('create' as const),
    id: secretId,
    name: fc.constantFrom('a', 'B', 'b', 'c', 'd'),
    value: fc.constantFrom('', 'x', 'yy').map(bytesOf),
    labels: fc.constantFrom({}, { k: 'v' }),
    now: fc.nat(),
  }),
  fc.record({
    type: fc.constant('update-labels' as const),
    id: secretId,
    labels: fc.constantFrom({}, { k: 'w' }),
    version: fc.integer({ min: 1, max: 3 }),
    now: fc.nat(),
  }),
  fc
    .record({
      type: fc.constant('update' as const),
      id: secretId,
      value: fc.constantFrom('', 'x', 'yy', 'z', 'zz').map(bytesOf),
      life: fc.constantFrom(undefined, undefined, 0, 5, 50),
      keep: fc.constantFrom(undefined, undefined, 0, 1),
      next: fc.boolean(),
      now: fc.nat(100),
    })
    .map(({ life, keep, ...one }) => ({
      ...one,
      ...(life === undefined ? {} : { expiresAt: one.now + life }),
      ...(keep === undefined ? {} : { keep }),
    })),
  fc.record({ type: fc.constant('rollback' as const), id: secretId, now: fc.nat(100) }),
  fc.record({
    type: fc.constant('rollback' as const),
    id: secretId,
    to: fc.integer({ min: 1, max: 5 }),
    now: fc.nat(100),
  }),
  fc.record({
    type: fc.constantFrom('switch' as const, 'retire' as const),
    id: secretId,
    valueVersion: fc.integer({ min: 1, max: 5 }),
    now: fc.nat(100),
  }),
  fc.record({ type: fc.constant('clear-up' as const), now: fc.nat(100) }),
  fc.record({ type: fc.constant('remove' as const), id: secretId }),
  fc.record({
    type: fc.constant('grant' as const),
    taskId,
    nodeId,
    references: fc.array(
      fc
        .record({
          secretId,
          target: fc.constantFrom('f', 'g', 'h'),
          uid: fc.constantFrom(null, 0),
          gid: fc.constant(null),
          mode: fc.constant(0o400),
          pin: fc.constantFrom({}, {}, { version: 1 }, { version: 2 }),
        })
        .map(({ pin, ...reference }) => ({ ...reference, ...pin })),
      { maxLength: 3 },
    ),
  }),
  fc.record({ type: fc.constant('release' as const), taskId }),
  fc.record({ type: fc.constant('release-node' as const), nodeId }),
)
const commands = fc.oneof(
  fc.array(command, { maxLength: 60 }),
  // All commands target one secret, so that its value changes many times.
  fc
    .array(command, { maxLength: 60 })
    .map((list) => [createSecret('s0', 'a', 'x'), ...list.map((one) => ('id' in one ? { ...one, id: 's0' } : one))]),
)

const VALUE_COMMANDS = ['update', 'rollback', 'switch', 'retire', 'clear-up'] as const
type ValueCommand = SecretCatalogueCommand & { readonly type: (typeof VALUE_COMMANDS)[number] }
const isAboutValues = (one: SecretCatalogueCommand): one is ValueCommand =>
  (VALUE_COMMANDS as readonly string[]).includes(one.type)

interface OracleSecret {
  readonly id: string
  readonly name: string
  version: number
  keep: number
  /** Version numbers. 0 means that there is no such version. */
  current: number
  next: number
  previous: number
  readonly rows: {
    readonly number: number
    readonly origin: number
    value: string | null
    withdrawn?: boolean
    readonly expiresAt: number
  }[]
}

/** A naive second implementation of the catalogue, with two arrays and every rule written out. */
function oracle() {
  let secrets: OracleSecret[] = []
  let tasks: { id: string; node: string; references: string; wanted: [id: string, version?: number | undefined][] }[] =
    []
  const pinned = (id: string, number: number) =>
    tasks.some(({ wanted }) => wanted.some(([secret, version]) => secret === id && version === number))
  const clearUp = (secret: OracleSecret, now: number) => {
    let left = secret.keep
    const isRepeated = ({ number, origin }: { number: number; origin: number }) =>
      secret.rows.some((one) => one.number > number && one.origin === origin && one.value !== null)
    const newestFirst = secret.rows.toReversed()
    const again = newestFirst.filter(isRepeated)
    for (const row of [...newestFirst.filter((one) => !again.includes(one)), ...again]) {
      if (row.value === null || [secret.current, secret.next].includes(row.number)) continue
      const isExpired = row.expiresAt <= now
      if (!isExpired && row.number === secret.previous) continue
      if (!isExpired) left -= 1
      if ((!isExpired && left >= 0) || pinned(secret.id, row.number)) continue
      row.value = null
      if (row.number === secret.previous) secret.previous = 0
    }
  }
  const add = (secret: OracleSecret, value: string, expiresAt: number, next: boolean, now: number, origin = 0) => {
    const number = secret.rows.length + 1
    secret.rows.push({ number, origin: origin || number, value, expiresAt })
    if (next) secret.next = number
    else {
      if (secret.previous > 0) secret.previous = secret.current
      secret.current = number
    }
    clearUp(secret, now)
    return true
  }
  const changeValue = (one: ValueCommand): boolean => {
    const { now } = one
    if (one.type === 'clear-up') {
      for (const secret of secrets) clearUp(secret, now)
      return true
    }
    const secret = secrets.find(({ id }) => id === one.id)
    if (secret === undefined) return false
    const rotates = secret.next + secret.previous > 0
    const row = (number: number) => secret.rows[number - 1]
    switch (one.type) {
      case 'update': {
        const { value, next = false, expiresAt = Number.POSITIVE_INFINITY, keep = secret.keep } = one
        if (value.length === 0 || expiresAt <= now) return false
        const there = row(next ? secret.next : secret.current)
        if (there?.value === textOf(value) && there.expiresAt === expiresAt && keep === secret.keep) return true
        if (rotates || (next && row(secret.current)?.value === textOf(value))) return false
        secret.keep = keep
        return add(secret, textOf(value), expiresAt, next, now)
      }
      case 'rollback': {
        const origin = row(secret.current)?.origin ?? 0
        if (secret.previous > 0 && origin < (row(secret.previous)?.origin ?? 0))
          return row(one.to ?? secret.current)?.origin === origin
        const holder = (each: OracleSecret['rows'][number]) =>
          each.value === null ? secret.rows.find((other) => other.origin === each.origin && other.value !== null) : each
        const before = secret.rows.findLast(
          (each) =>
            each.number < secret.current &&
            each.withdrawn !== true &&
            (holder(each) === undefined ? each.number < origin : holder(each)?.value !== row(secret.current)?.value),
        )
        const to = one.to ?? (secret.previous || ((before && holder(before)?.number) ?? 0))
        const from = row(to)
        const value = from?.value ?? null
        if (from === undefined || value === null || from.expiresAt <= now) return false
        if (rotates && to !== secret.previous) return false
        return to === secret.current || add(secret, value, from.expiresAt, false, now, from.origin)
      }
      case 'switch':
        if (one.valueVersion === secret.current && secret.previous > 0) return true
        if (one.valueVersion !== secret.next) return false
        Object.assign(secret, { current: secret.next, previous: secret.current, next: 0 })
        return true
      case 'retire': {
        const known = row(one.valueVersion)
        const value =
          known?.value ?? secret.rows.find((each) => each.origin === known?.origin && each.value !== null)?.value
        if (known !== undefined && value === undefined) return true
        if (value === undefined || value === row(secret.current)?.value) return false
        const gone = secret.rows.filter((each) => value !== null && each.value === value)
        if (gone.some(({ number }) => pinned(secret.id, number))) return false
        for (const each of gone) {
          each.value = null
          each.withdrawn = each.number === secret.next
          if (each.withdrawn) secret.next = 0
          if (each.number === secret.previous) secret.previous = 0
        }
        return true
      }
    }
  }
  const run = (one: SecretCatalogueCommand): boolean => {
    if (isAboutValues(one)) return changeValue(one)
    switch (one.type) {
      case 'create': {
        const taken = secrets.some(({ id, name }) => id === one.id || name.toLowerCase() === one.name.toLowerCase())
        if (taken || one.value.length === 0) return false
        secrets.push({
          ...{ id: one.id, name: one.name, version: 1, keep: 2, current: 1, next: 0, previous: 0 },
          rows: [{ number: 1, origin: 1, value: textOf(one.value), expiresAt: Number.POSITIVE_INFINITY }],
        })
        return true
      }
      case 'update-labels': {
        const secret = secrets.find(({ id, version }) => id === one.id && version === one.version)
        if (secret === undefined) return false
        secret.version += 1
        return true
      }
      case 'remove': {
        if (!secrets.some(({ id }) => id === one.id)) return false
        if (tasks.some(({ wanted }) => wanted.some(([id]) => id === one.id))) return false
        secrets = secrets.filter(({ id }) => id !== one.id)
        return true
      }
      case 'grant': {
        const targets = one.references.map(({ target }) => target)
        if (new Set(targets).size < targets.length) return false
        for (const { secretId: id, version } of one.references) {
          const secret = secrets.find((each) => each.id === id)
          const value = secret?.rows[(version ?? secret.current) - 1]?.value
          if (value === undefined || value === null) return false
          if (one.references.some((other) => other.secretId === id && other.version !== version)) return false
        }
        const references = JSON.stringify(
          one.references.map(({ secretId, target, uid, version }) => [secretId, target, uid, version]),
        )
        const before = tasks.find(({ id }) => id === one.taskId)
        if (before !== undefined) return before.node === one.nodeId && before.references === references
        tasks.push({
          id: one.taskId,
          node: one.nodeId,
          references,
          wanted: one.references.map(({ secretId, version }) => [secretId, version]),
        })
        return true
      }
      case 'release':
        tasks = tasks.filter(({ id }) => id !== one.taskId)
        return true
      case 'release-node':
        tasks = tasks.filter(({ node }) => node !== one.nodeId)
        return true
    }
  }
  const assigned = (node: string) => {
    const mine = tasks.filter((task) => task.node === node)
    const needed = mine.flatMap((task) =>
      task.wanted.flatMap(([id, version]) => {
        const secret = secrets.find((one) => one.id === id)
        const shown = (as: string, number = 0) => {
          const value = secret?.rows[number - 1]?.value
          return value === undefined ? [] : [`${as}=${value}`]
        }
        if (version !== undefined) return shown(`${id}.${task.id}`, version)
        return [
          ...shown(id, secret?.current),
          ...shown(`${id}.next`, secret?.next),
          ...shown(`${id}.previous`, secret?.previous),
        ]
      }),
    )
    return { tasks: mine.map(({ id }) => id).sort(), secrets: [...new Set(needed)].sort() }
  }
  return { run, assigned, secrets: () => secrets, tasks: () => tasks }
}

const attempt = (run: (one: SecretCatalogueCommand) => unknown, one: SecretCatalogueCommand): boolean => {
  try {
    run(one)
    return true
  } catch (error) {
    if (!(error instanceof SecretsError)) throw error
    return false
  }
}
const shown = ({ secrets, tasks }: Assignments<GrantedTask>) => ({
  tasks: tasks.map(({ id }) => id).sort(),
  secrets: secrets.map(({ id, value }) => `${id}=${value.expose(textOf)}`).sort(),
})
const answers = (state: SecretCatalogueState) => ({
  secrets: SECRETS.map((id) => [inspectSecret(state, id), secretVersions(state, id)]),
  nodes: NODES.map((node) => [shown(assignmentsOf(state, node)), assignmentsOf(state, node).tasks]),
})

it('the catalogue agrees with a naive model after every command', async () => {
  await fc.assert(
    fc.property(commands, (list) => {
      const { run, state } = driveCatalogue()
      const dumb = oracle()
      for (const one of list) {
        const before = state()
        const taken = attempt(run, one)
        expect(taken).toBe(dumb.run(one))
        if (!taken) expect(state()).toBe(before)
        for (const node of NODES) expect(shown(assignmentsOf(state(), node))).toEqual(dumb.assigned(node))
      }
      expect(
        listSecrets(state())
          .map(({ id, version, valueVersion }) => [id, version, valueVersion])
          .sort(),
      ).toEqual(
        dumb
          .secrets()
          .map(({ id, version, current }) => [id, version, current])
          .sort(),
      )
      for (const { id } of dumb.secrets()) {
        expect(inspectSecret(state(), id)?.users.map((user) => user.taskId)).toEqual(
          dumb
            .tasks()
            .filter(({ wanted }) => wanted.some(([wantedId]) => wantedId === id))
            .map((task) => task.id)
            .sort(),
        )
      }
    }),
    { numRuns: 300 },
  )
})

it('replaying the log, or the shortest history, gives the same state of the catalogue', async () => {
  await fc.assert(
    fc.property(commands, (list) => {
      const { run, state, log } = driveCatalogue()
      for (const one of list) attempt(run, one)
      expect(answers(log.reduce(secretCatalogue.evolve, secretCatalogue.initial))).toEqual(answers(state()))
      expect(answers([...catalogueHistory(state())].reduce(secretCatalogue.evolve, secretCatalogue.initial))).toEqual(
        answers(state()),
      )
    }),
  )
})

it('incremental sets give the same result as a complete set', async () => {
  await fc.assert(
    fc.property(commands, nodeId, (list, node) => {
      const { run, state } = driveCatalogue()
      const hold = createHold<GrantedTask>()
      const first = completeSet(assignmentsOf(state(), node))
      let sent = assignmentsOf(state(), node)
      hold.apply(first)
      for (const one of list) {
        attempt(run, one)
        const next = assignmentsOf(state(), node)
        const set = incrementalSet(sent, next, hold.cursor())
        if (set === null) {
          expect(shown(next)).toEqual(shown(sent))
          continue
        }
        hold.apply(set)
        sent = next
        expect(hold.ids()).toEqual(next.secrets.map(({ id }) => id))
        expect(
          hold
            .tasks()
            .map(({ id }) => id)
            .sort(),
        ).toEqual(next.tasks.map(({ id }) => id))
        expect(hold.cursor()).toBe(set.resultsIn)
      }
    }),
    { numRuns: 200 },
  )
})

it('sets name secrets before the tasks that need them, and remove tasks before secrets', async () => {
  await fc.assert(
    fc.property(commands, nodeId, (list, node) => {
      const { run, state } = driveCatalogue()
      for (const one of list.slice(0, list.length / 2)) attempt(run, one)
      const before = assignmentsOf(state(), node)
      for (const one of list.slice(list.length / 2)) attempt(run, one)
      const order = ['update secret', 'update task', 'remove task', 'remove secret']
      const steps =
        incrementalSet(before, assignmentsOf(state(), node), '7')?.changes.map(({ action, item }) =>
          order.indexOf(`${action} ${item.kind}`),
        ) ?? []
      expect(steps).toEqual(steps.toSorted())
    }),
  )
})

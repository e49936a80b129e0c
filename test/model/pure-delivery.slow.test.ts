import { randomUUID } from 'node:crypto'
import { readdirSync, readFileSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import * as fc from 'fast-check'
import {
  assignmentsOf,
  completeSet,
  createHold,
  decodeAssignmentSet,
  deliver,
  encodeAssignmentSet,
  type GrantedTask,
  memoryMount,
  planDelivery,
  type SecretCatalogueInput,
  secretCatalogue,
  withdraw,
} from 'leastwise/secrets'
import { chooseTmpfs } from 'leastwise/secrets/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { requires } from '../support/probes.ts'
import '../support/seeded-laws.ts'
import { incrementalSet } from '../packages/secrets/assignments/incremental-set.ts'

type Files = Readonly<Record<string, string>>

const TASK = 'web'
const ID = fc.constantFrom('db', 'api')
const VALUE = fc.constantFrom('one', 'two', 'three')
const TARGET = fc.constantFrom('a', 'b', 'c')

const referencesOf = (files: Files) => Object.entries(files).map(([target, secretId]) => ({ target, secretId }))

function inMemory() {
  const mount = memoryMount()
  const read = (): Files =>
    Object.fromEntries(
      [...mount.files(TASK)!].map(([name, { value }]) => [
        name,
        value.expose((bytes) => Buffer.from(bytes).toString()),
      ]),
    )
  return { mount, read }
}

function onTmpfs() {
  const mount = chooseTmpfs({ name: randomUUID() })
  onTestFinished(mount.remove)
  const directory = join(mount.root, TASK)
  function read(): Files {
    const names = readdirSync(directory).filter((name) => !name.startsWith('.'))
    const stored = readdirSync(mount.root, { recursive: true, withFileTypes: true })
    const copies = stored
      .filter((entry) => entry.isFile())
      .map((file) => realpathSync(join(file.parentPath, file.name)))
    expect(new Set(copies).size, 'no former file stays in a hidden directory').toBe(names.length)
    return Object.fromEntries(names.map((name) => [name, readFileSync(join(directory, name), 'utf8')]))
  }
  return { mount, read }
}

const DELIVERY = fc.record({
  files: fc.dictionary(TARGET, VALUE),
  course: fc.constantFrom('quick', 'slow', 'unreadable', 'aborted', 'aborted late'),
})
const ROUNDS = fc.array(fc.record({ deliveries: fc.array(DELIVERY, { maxLength: 3 }), isWithdrawn: fc.boolean() }))

const CHANGES = fc.array(
  fc.oneof(
    fc.record({ type: fc.constantFrom('update', 'create again'), id: ID, value: VALUE }),
    fc.record({ type: fc.constant('grant'), files: fc.option(fc.dictionary(TARGET, ID, { minKeys: 1 })) }),
    fc.record({ type: fc.constant('poll'), isComplete: fc.boolean() }),
  ),
  { maxLength: 30, size: 'max' },
)

function createServer() {
  let state = secretCatalogue.initial
  let now = 0
  let granted: Files | null = null
  const values = new Map<string, string>()
  function run(command: SecretCatalogueInput): void {
    state = secretCatalogue.decide(state, command).reduce(secretCatalogue.evolve, state)
  }
  function grant(files: Files | null): void {
    run({ type: 'release-node', nodeId: 'n1' })
    if (files !== null) run({ type: 'grant', taskId: TASK, nodeId: 'n1', references: referencesOf(files) })
    granted = files
  }
  function create(id: string, value: string): void {
    const files = granted
    grant(null)
    if (values.has(id)) run({ type: 'remove', id })
    run({ type: 'create', id, name: id, value, now: ++now })
    values.set(id, value)
    grant(files)
  }
  function update(id: string, value: string): void {
    run({ type: 'update', id, value, now: ++now })
    values.set(id, value)
  }
  for (const id of ['db', 'api']) create(id, 'one')
  grant({ a: 'db' })
  return {
    grant,
    create,
    update,
    assignments: () => assignmentsOf(state, 'n1'),
    expected: () => granted && Object.fromEntries(Object.entries(granted).map(([name, id]) => [name, values.get(id)])),
  }
}

for (const [place, open, needs] of [
  ['in memory', inMemory, {}],
  ['on a tmpfs', onTmpfs, requires('tmpfs')],
] as const)
  describe(`deliver with replace, ${place}`, needs, () => {
    it('leaves the files of the last successful call, however the calls overlap or fail', async () => {
      const { mount, read } = open()
      const property = fc.property(ROUNDS, async (rounds) => {
        await withdraw(mount, TASK)
        let expected: Files | null = null
        for (const { deliveries, isWithdrawn } of rounds) {
          const calls = deliveries.map(async ({ files, course }) => {
            const stop = new AbortController()
            const failure = new Error(course)
            // Each secret has its id as its value.
            async function readValue(id: string): Promise<string> {
              if (course === 'unreadable') throw failure
              return course === 'slow' ? await nextTurn(id) : id
            }
            const plan = planDelivery(TASK, referencesOf(files), null)
            const call = deliver(mount, plan, { read: readValue }, { replace: true, signal: stop.signal })
            if (course === 'aborted') stop.abort(failure)
            if (course === 'aborted late') setImmediate(() => stop.abort(failure))
            try {
              await call
              return files
            } catch (error) {
              if (error !== failure) expect([isWithdrawn, error]).toMatchObject([true, { code: 'TASK_WITHDRAWN' }])
              return null
            }
          })
          const [results] = await Promise.all([
            Promise.all(calls),
            isWithdrawn && nextTurn().then(async () => await withdraw(mount, TASK)),
          ])
          expected = isWithdrawn ? null : (results.findLast((files) => files !== null) ?? expected)
          expect((await mount.list()).length === 0 ? null : read()).toEqual(expected)
        }
      })
      await fc.assert(property)
    })

    it('follows the catalogue, also if a secret is removed and created again between two polls', async () => {
      const { mount, read } = open()
      const property = fc.property(CHANGES, async (steps) => {
        await withdraw(mount, TASK)
        const server = createServer()
        using hold = createHold<GrantedTask>()
        let sent = server.assignments()
        async function poll(isComplete: boolean): Promise<void> {
          const next = server.assignments()
          const set = isComplete ? completeSet(next) : incrementalSet(sent, next, hold.cursor())
          sent = next
          if (set !== null) {
            const {
              updated,
              renewed = [],
              removed,
              refused,
            } = hold.apply(decodeAssignmentSet(encodeAssignmentSet(set)))
            expect(refused).toBeUndefined()
            for (const id of removed) await withdraw(mount, id)
            for (const { id, references } of isComplete ? updated : [...updated, ...renewed])
              await deliver(mount, planDelivery(id, references, null), hold.reader(id), { replace: true })
          }
          expect((await mount.list()).length === 0 ? null : read()).toEqual(server.expected())
        }
        await poll(true)
        for (const step of steps) {
          if (step.type === 'poll') await poll(step.isComplete)
          else if (step.type === 'grant') server.grant(step.files)
          else if (step.type === 'update') server.update(step.id, step.value)
          else server.create(step.id, step.value)
        }
      })
      await fc.assert(property)
    })
  })

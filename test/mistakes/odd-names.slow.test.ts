// No id or name, however close to another, gives a task the secret of another task.
import * as secrets from 'leastwise/secrets/parts'
import { expect, it } from 'vitest'
import { incrementalSet } from '../packages/secrets/assignments/incremental-set.ts'
import { signal } from './support/cluster.ts'

const { initial, decide, evolve } = secrets.secretCatalogue
const IDS = ['db', 'DB', 'db.web', 'db.next', 'db.previous', 'db.web.next', 'db.web.1', 'constructor', '1']
const TASKS = ['web', 'next', 'web.1', 'web.next', 'constructor']
const FORMS = ['plain', 'pinned', 'rotating'] as const

const run = (state: typeof initial, ...commands: secrets.SecretCatalogueCommand[]) =>
  commands.reduce((before, command) => decide(before, command).reduce(evolve, before), state)

/** Grants a task a new secret. Each of its values is its id. */
function withTask(state: typeof initial, taskId: string, id: string, form: (typeof FORMS)[number] = 'plain') {
  const references = [
    { secretId: id, target: '__proto__', uid: null, gid: null, mode: 0o400, ...(form === 'pinned' && { version: 1 }) },
  ]
  return run(
    state,
    { type: 'create', id, name: `of-${taskId}`, value: Buffer.from(id), labels: {}, now: 1 },
    { type: 'grant', taskId, nodeId: 'node', references },
    ...(form === 'rotating' ? [{ type: 'update', id, value: Buffer.from(`${id} `), next: true, now: 2 } as const] : []),
  )
}

const setOf = (state: typeof initial) => secrets.completeSet(secrets.assignmentsOf(state, 'node'))

async function readBy(hold: Pick<secrets.Hold<never>, 'reader'>, taskId: string): Promise<string[]> {
  const reads = await Promise.allSettled(IDS.map(async (id) => await hold.reader(taskId).read(id, { signal })))
  const values = reads.flatMap((read) => (read.status === 'fulfilled' ? [read.value] : []))
  return [...new Set(values.map((value) => value.expose((bytes) => Buffer.from(bytes).toString().trim())))]
}

it.each(IDS.slice(1))('the secrets db and %s stay apart', async (other) => {
  for (const taskId of TASKS)
    for (const [mine, theirs] of FORMS.flatMap((one) => FORMS.map((two) => [one, two] as const))) {
      const alone = withTask(initial, taskId, 'db', mine)
      const history = secrets.catalogueHistory(withTask(alone, '1', other, theirs))
      const restarted = Array.from(history, secrets.encodeCatalogueEvent).map(secrets.decodeCatalogueEvent)
      const both = setOf(restarted.reduce(evolve, initial))
      const title = `${taskId} is ${mine}, the other is ${theirs}`
      using hold = secrets.createHold()
      hold.apply(setOf(alone))
      hold.apply(both)
      expect(await readBy(hold, '1'), title).toEqual([other])
      for (const step of [() => 0, () => hold.release('1'), () => hold.apply(both)]) {
        step()
        const isDisplaced = mine === 'pinned' && `db.${taskId}.`.startsWith(`${other}.`)
        expect(await readBy(hold, taskId), title).toEqual(isDisplaced ? [] : ['db'])
      }
      hold.apply(setOf(alone))
      expect(await readBy(hold, taskId), title).toEqual(['db'])
    }
})

it('a value that comes before its task and stays after it belongs to no other task', async () => {
  const alone = withTask(initial, 'web', 'db')
  const { secrets: values, tasks } = secrets.assignmentsOf(withTask(alone, '1', 'db.web'), 'node')
  using hold = secrets.createHold()
  hold.apply(secrets.completeSet({ secrets: values, tasks: tasks.slice(1) }))
  for (const change of [
    { action: 'update', item: { kind: 'task', task: tasks[0]! } },
    { action: 'remove', item: { kind: 'task', id: '1' } },
  ] as const) {
    hold.apply({ type: 'incremental', appliesTo: hold.cursor(), resultsIn: change.action, changes: [change] })
    expect(await readBy(hold, 'web')).toEqual(['db'])
  }
})

it.each(IDS.slice(1))('incremental sets keep db and %s apart', async (other) => {
  for (const taskId of TASKS)
    for (const [mine, theirs] of FORMS.flatMap((one) => FORMS.map((two) => [one, two] as const))) {
      const state = withTask(initial, taskId, 'db', mine)
      const alone = secrets.assignmentsOf(state, 'node')
      const both = secrets.assignmentsOf(withTask(state, '1', other, theirs), 'node')
      using hold = secrets.createHold()
      hold.apply(secrets.completeSet(alone))
      hold.apply(incrementalSet(alone, both, hold.cursor())!)
      expect(await readBy(hold, '1')).toEqual([other])
      expect(await readBy(hold, taskId)).not.toContain(other)
      hold.apply(incrementalSet(both, alone, hold.cursor())!)
      expect(await readBy(hold, taskId)).toEqual(['db'])
    }
})

it.each(['web.2', 7])('the task %s keeps its pinned value beside a secret that cannot have that id', async (taskId) => {
  using hold = secrets.createHold()
  hold.apply(setOf(withTask(withTask(initial, taskId as string, 'db', 'pinned'), '1', 'db.web')))
  expect(await readBy(hold, taskId as string)).toEqual(['db'])
})

it('a pinned value stays beside a task that lacks the secret with the longer id', async () => {
  using hold = secrets.createHold()
  const state = withTask(withTask(initial, 'web.2', 'db', 'pinned'), '1', 'db.web')
  hold.apply(setOf(withTask(state, '2', 'other')))
  expect(await readBy(hold, 'web.2')).toEqual(['db'])
})

it('a small set costs little in a hold with many tasks', () => {
  const tasks = Array.from({ length: 10_000 }, (_, at) => ({ id: `task-${at}`, secretIds: ['db'] }))
  using hold = secrets.createHold()
  const start = process.cpuUsage()
  hold.apply(secrets.completeSet({ secrets: [], tasks }))
  const forAll = process.cpuUsage(start).user
  for (const task of tasks.slice(0, 1000)) {
    const changes = [{ action: 'update', item: { kind: 'task', task } }] as const
    hold.apply({ type: 'incremental', appliesTo: hold.cursor(), resultsIn: task.id, changes })
  }
  expect(process.cpuUsage(start).user).toBeLessThan(10 * forAll)
})

it.each(['web', 'web.next'])('the task %s gets no other version in place of its displaced pin', async (taskId) => {
  const references = [{ secretId: 'db', target: 'db', uid: null, gid: null, mode: 0o400 }]
  const state = run(
    withTask(withTask(initial, taskId, 'db', 'pinned'), '1', 'db.web'),
    { type: 'update', id: 'db', value: Buffer.from('current'), now: 2 },
    { type: 'update', id: 'db', value: Buffer.from('next'), next: true, now: 3 },
    { type: 'grant', taskId: '2', nodeId: 'node', references },
  )
  using hold = secrets.createHold()
  hold.apply(secrets.decodeAssignmentSet(secrets.encodeAssignmentSet(setOf(state))))
  expect([await readBy(hold, taskId), await readBy(hold, '2')]).toEqual([[], ['current', 'next']])
})

import * as fc from 'fast-check'
import { memoryLog } from 'leastwise/raftlog'
import { describe, expect, it } from 'vitest'
import { until } from '../../../../test/support/until.ts'
import {
  DOCKER_ENGINE_ABILITIES,
  formatAbilities,
  parseAbilities,
} from '../../../packages/contract/src/nodes/abilities.ts'
import { followAssignmentSets } from '../../../packages/manager/src/server/assignments/assignment-sets.ts'
import { withholdUnsupportedTasks } from '../../../packages/manager/src/server/assignments/node-abilities.ts'
import { emptyCluster } from '../../../packages/manager/src/state/cluster-decider.ts'
import { applyEntry, decodeClusterSnapshot } from '../../../packages/manager/src/state/events/validate-events.ts'
import { buildEvictionCommands } from '../../../packages/manager/src/state/nodes/eviction-commands.ts'
import { createPresenceTracker } from '../../../packages/manager/src/state/nodes/presence-tracker.ts'
import { groupNodesByAbilities } from '../../../packages/manager/src/state/nodes/shared-abilities.ts'
import { isDrained } from '../../../packages/manager/src/state/parts/drains.ts'
import { findTask } from '../../../packages/manager/src/state/parts/tasks/task-list.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'
import { checkRequestedNode, chooseNode } from '../../../packages/manager/src/tasks/choose-node.ts'
import { buildTaskCreationCommands } from '../../../packages/manager/src/tasks/creation-commands.ts'
import {
  type TaskFieldsRequiringNodeAbilities,
  taskRequirementsOf,
} from '../../../packages/manager/src/tasks/node-fit.ts'
import { parseTask } from '../../../packages/manager/src/tasks/parse-task.ts'
import { findTaskOfRepeatedRequest, parseTaskIdempotencyKey } from '../../../packages/manager/src/tasks/task-key.ts'
import { createSecretWithId } from '../../cluster/support/cluster-support.ts'
import { idOf, joinCommands } from '../../cluster/support/fleet-support.ts'
import stored from '../../vectors/cluster/jobs.json' with { type: 'json' }

const UNDECLARED = parseAbilities('')
const NOW = Date.UTC(2026, 11, 1)
const NEW_WORK = [{ handler: 'bill' }, { image: 'mariadb' }, { command: ['true'], timeoutMs: 1000 }] as const

async function storeWithWorkers(...numbers: readonly number[]) {
  const store = await openStore(memoryLog())
  await store.commit(() => [...numbers.flatMap((number) => joinCommands(number, NOW)), createSecretWithId('s1', 'db')])
  return store
}

describe('the capabilities that a node reports', () => {
  it('parseAbilities accepts any string, and drops invalid handler names', async () => {
    const word = fc.oneof(fc.constantFrom('worker', 'functions', 'programs', '=', '=bill', 'max=3'), fc.string())
    await fc.assert(
      fc.property(fc.array(word), (words) => {
        const text = formatAbilities(parseAbilities(words.join(' ')))
        expect(formatAbilities(parseAbilities(text))).toBe(text)
      }),
    )
    expect(parseAbilities('worker later functions =bill =\u001B[31m max=-1')).toEqual({
      ...{ kind: 'worker', programs: false, containers: false },
      ...{ handlers: ['bill'], maxTasks: null },
    })
  })

  it("the other managers learn a node's capabilities, even if many other nodes report very long handler lists", () => {
    const honest = parseAbilities('worker functions =bill max=4')
    const names = (node: number) => Array.from({ length: 60 }, (_, at) => `${node}-${at}`.padEnd(64, 'x'))
    const all = [...Array.from({ length: 300 }, (_, node) => ({ ...honest, handlers: names(node) })), honest]
    const abilities = groupNodesByAbilities(all)
    expect(JSON.stringify(abilities).length).toBeLessThan(150_000)
    const there = createPresenceTracker()
    there.elsewhere('other', { nodes: all.map((_, at) => idOf(at)), abilities })
    expect(there.abilitiesOf(idOf(300))).toEqual(honest)
  })
})

describe('Docker engines, and nodes that do not report what they can run', () => {
  it('an undeclared node gets no task, and an engine none with a field that it would ignore', async () => {
    const state = (await storeWithWorkers(1, 2)).state()
    const presence = createPresenceTracker()
    for (const [at, abilities] of [DOCKER_ENGINE_ABILITIES, UNDECLARED].entries()) {
      presence.set(idOf(at + 1), 'ready')
      presence.described(idOf(at + 1), abilities)
    }
    const choose = (work: TaskFieldsRequiringNodeAbilities) =>
      chooseNode(state, taskRequirementsOf(state, { ...work, references: [] }), presence)
    const name = (number: number, work: TaskFieldsRequiringNodeAbilities) => () => {
      checkRequestedNode(state, presence, idOf(number), work)
    }
    for (const work of [{}, { spec: '1' }, ...NEW_WORK]) {
      expect(() => choose(work)).toThrowCode('NO_NODE_READY')
      expect(name(2, work)).toThrow('does not report what it can run')
    }
    expect(() => choose({ timeoutMs: 1000 })).toThrow(/can run programs; .* --allow-no-isolation$/)
    expect(name(1, { image: 'mariadb' })).not.toThrow()
    expect(name(1, { image: 'mariadb', timeoutMs: 1000 })).toThrowCode('NO_NODE_READY')
  })

  it("a Docker engine receives neither a task that has no image nor that task's secrets", async () => {
    const store = await storeWithWorkers(1)
    const presence = createPresenceTracker()
    presence.set(idOf(1), 'ready')
    presence.described(idOf(1), DOCKER_ENGINE_ABILITIES)
    expect(() => {
      checkRequestedNode(store.state(), presence, idOf(1), {})
    }).toThrow('runs only images')
    const withholding = withholdUnsupportedTasks({ store, now: () => NOW }, DOCKER_ENGINE_ABILITIES)
    expect([{}, { image: 'mariadb' }].map((work) => withholding.applies({ ...work, secrets: [] } as never))).toEqual([
      true,
      false,
    ])
    expect(() =>
      chooseNode(store.state(), taskRequirementsOf(store.state(), { spec: '1', references: [] }), presence),
    ).toThrow('With content trust, a function needs a name')
  })

  it('a task with an identity is not assigned to an undeclared node or to a Docker engine', async () => {
    const state = (await storeWithWorkers(1)).state()
    const identity = { certificate: 'svid.pem' }
    for (const [abilities, work, message] of [
      [UNDECLARED, { identity }, 'does not report'],
      [DOCKER_ENGINE_ABILITIES, { identity, image: 'mariadb' }, 'identity'],
    ] as const) {
      const presence = createPresenceTracker()
      presence.set(idOf(1), 'ready')
      presence.described(idOf(1), abilities)
      const needs = taskRequirementsOf(state, { ...work, references: [] })
      expect(() => chooseNode(state, needs, presence)).toThrowCode('NO_NODE_READY')
      expect(() => {
        checkRequestedNode(state, presence, idOf(1), work)
      }).toThrow(message)
      const withholding = withholdUnsupportedTasks({ store: await storeWithWorkers(), now: () => NOW }, abilities)
      expect(withholding.applies({ ...work, secrets: [] } as never)).toBe(true)
    }
  })

  it.each([{ command: ['true'] }, ...NEW_WORK])(
    "an undeclared node does not receive a pending task with the fields %j, or that task's secret",
    async (work) => {
      const store = await storeWithWorkers(1)
      const create = async (id: string, request: Parameters<typeof parseTask>[0]) => {
        const task = { ...(await parseTask(request)), id, nodeId: idOf(1), now: NOW }
        await store.commit((state) => buildTaskCreationCommands(state, task))
      }
      await create('new', { ...work, secrets: ['source=db'] })
      const withholding = withholdUnsupportedTasks({ store, now: () => NOW }, UNDECLARED)
      const sets = followAssignmentSets(store, idOf(1), undefined, withholding)
      expect((await sets.next()).value?.changes).toEqual([])
      await until('the rejection', () => findTask(store.state().tasks, 'new')?.state === 'rejected')
      await sets.return?.()
    },
  )
})

it('removing a drained node deletes the record that marks the node as drained', async () => {
  const store = await storeWithWorkers(1)
  await store.commit(() => [{ part: 'drains', command: { type: 'drain', nodeId: idOf(1) } }])
  expect(store.state().drains.size).toBe(1)
  expect((await store.commit((state) => buildEvictionCommands(state, idOf(1), 'test', NOW))).drains.size).toBe(0)
})

it('tasks, their idempotency keys and the records of drained nodes can be read from a stored state log and from a stored snapshot', async () => {
  const log = stored.entries.reduce((state, entry) => applyEntry(state, Buffer.from(entry)).state, emptyCluster)
  const key = parseTaskIdempotencyKey(stored.request, await parseTask(stored.request))
  for (const { drains, tasks } of [log, decodeClusterSnapshot(Buffer.from(stored.snapshot))]) {
    expect([isDrained(drains, idOf(1)), isDrained(drains, idOf(2))]).toEqual([true, false])
    expect(findTaskOfRepeatedRequest(tasks, key)).toMatchObject({ id: 't1', handler: 'bill', timeoutMs: 60_000 })
    expect(findTask(tasks, 't2')).toMatchObject({ image: 'registry.example/mariadb:10', command: [] })
  }
})

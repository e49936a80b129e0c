import {
  assignmentsOf,
  completeSet,
  decodeAssignmentSet,
  encodeAssignmentSet,
  secretCatalogue,
} from 'leastwise/secrets'
import { expect, it } from 'vitest'

const { initial, decide, evolve } = secretCatalogue
const now = Date.UTC(2026, 0, 1)

it.each([
  ['a Date', new Date(now)],
  ['an object of a date library', { valueOf: () => now }],
  ['a bigint', BigInt(now)],
  ['ISO text', new Date(now).toISOString()],
  ['a number in text', String(now)],
])("an assignment set has a secret's creation time as a number if the database returns %s", (_name, at) => {
  const created = decide(initial, { type: 'create', id: 's1', name: 'db', value: '1234', now })
    .map((event) => ({ ...event, at: at as never }))
    .reduce(evolve, initial)
  const references = [{ secretId: 's1', target: 'db' }]
  const state = decide(created, { type: 'grant', taskId: 't1', nodeId: 'n1', references }).reduce(evolve, created)
  const { changes } = decodeAssignmentSet(encodeAssignmentSet(completeSet(assignmentsOf(state, 'n1'))))
  expect(changes).toMatchObject([{ item: { secret: { createdAt: now } } }, { item: { kind: 'task' } }])
})

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import {
  decideCluster,
  emptyCluster,
  evolveCluster,
  snapshotEventsOf,
} from '../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterCommand, ClusterState } from '../../../packages/manager/src/state/cluster-state.ts'
import { encodePlainData } from '../../../packages/manager/src/state/log/plain-data.ts'
import { nodeId } from '../../cluster/support/cluster-support.ts'

const now = Date.UTC(2026, 10, 21, 12)
const SERVICE = 's'.repeat(63)

type Batch = readonly ClusterCommand[]
type CommandOf<Part> = Extract<ClusterCommand, { readonly part: Part }>['command']

const toSecrets = (command: CommandOf<'secrets'>): Batch => [{ part: 'secrets', command }]
const toTasks = (command: CommandOf<'tasks'>): Batch => [{ part: 'tasks', command }]

const secretId = fc.constantFrom('a'.repeat(25), 'b'.repeat(25))
const taskId = fc.constantFrom('t'.repeat(25), 'u'.repeat(25))
const version = fc.integer({ min: 1, max: 3 })
const value = fc.integer({ min: 1, max: 3000 }).map((length) => new Uint8Array(length))
/** The characters take 1, 2 and 4 bytes in JSON. The strings are longer than the fixed allowances. */
const string = fc
  .tuple(fc.constantFrom('x', '"', '\u{1F511}'), fc.integer({ min: 1, max: 1000 }))
  .map(([character, times]) => character.repeat(times))
const labels = fc.dictionary(fc.constantFrom('a', 'b', '$bytes'), string, { noNullPrototype: true })
const templates = fc.dictionary(fc.constantFrom('A', 'B', '$bytes'), fc.array(string, { maxLength: 3 }), {
  noNullPrototype: true,
})

const create = fc
  .record(
    { id: secretId, value, labels, services: fc.constant([SERVICE]) },
    { requiredKeys: ['id', 'value', 'labels'] },
  )
  .map((fields) => toSecrets({ type: 'create', name: fields.id.padEnd(64, 'n'), now, ...fields }))

const run = fc
  .tuple(
    taskId,
    secretId,
    fc.constantFrom(0, 1, 40),
    fc.oneof(
      fc.record({ command: fc.array(string, { minLength: 1, maxLength: 3 }), templates, env: templates }),
      fc.record({ command: fc.constant([]), spec: string.map((input) => JSON.stringify(input)) }),
    ),
  )
  .map(([id, secretId, count, fields]): Batch => {
    const references = Array.from({ length: count }, (_, at) => ({
      secretId,
      target: String(at).padEnd(200, 'f'),
      uid: 1000,
      gid: 1000,
      mode: 0o400,
    }))
    const shared = { nodeId: nodeId(1), service: SERVICE, now }
    const secrets = references.map((reference) => ({ ...reference, name: 'n' }))
    return [
      ...toSecrets({ type: 'grant', taskId: id, references, ...shared }),
      ...toTasks({ type: 'run', id, secrets, ...shared, ...fields }),
    ]
  })

const batch: fc.Arbitrary<Batch> = fc.oneof(
  create,
  run,
  fc.record({ id: secretId, labels, version }).map((fields) => toSecrets({ type: 'update-labels', now, ...fields })),
  fc
    .record({ id: secretId, value, next: fc.boolean() })
    .map((fields) => toSecrets({ type: 'update', expiresAt: 2 * now, now, ...fields })),
  fc
    .record({ type: fc.constantFrom('switch', 'retire'), id: secretId, valueVersion: version })
    .map((fields) => toSecrets({ now, ...fields })),
  secretId.map((id) => toSecrets({ type: 'rollback', id, now })),
  secretId.map((id) => toSecrets({ type: 'remove', id })),
  fc.record({ id: taskId, state: fc.constantFrom('running', 'failed') }).map((fields) =>
    // A control character takes 6 bytes in JSON.
    toTasks({ type: 'report', nodeId: nodeId(1), exitCode: 255, message: '\u0001'.repeat(600), now, ...fields }),
  ),
  taskId.map((id) => [...toTasks({ type: 'remove', id }), ...toSecrets({ type: 'release', taskId: id })]),
  fc.constant(toTasks({ type: 'forget-node', nodeId: nodeId(1), now })),
)

/** Returns the state after the commands, or the same state if they are refused. */
function after(state: ClusterState, commands: Batch): ClusterState {
  try {
    return decideCluster(state, commands).reduce(evolveCluster, state)
  } catch (error) {
    expect(error).toHaveProperty('code')
    return state
  }
}

const encodedBytes = (state: ClusterState): number =>
  encodePlainData([...snapshotEventsOf(state)].filter(({ part }) => part === 'secrets' || part === 'tasks')).length -
  '[]'.length

describe('the size estimate for secrets and tasks', () => {
  it('the estimate is never below the encoded size, and is the same after a restore from a snapshot', async () => {
    await fc.assert(
      fc.property(create, fc.array(batch, { maxLength: 20, size: 'max' }), (first, more) => {
        let state = emptyCluster
        for (const commands of [first, ...more]) {
          state = after(state, commands)
          expect(state.storedBytes).toBeGreaterThanOrEqual(encodedBytes(state))
        }
        expect([...snapshotEventsOf(state)].reduce(evolveCluster, emptyCluster).storedBytes).toBe(state.storedBytes)
      }),
      { numRuns: 100 },
    )
  })
})

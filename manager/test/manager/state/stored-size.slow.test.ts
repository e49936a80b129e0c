import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { codePoint } from '../../../../test/support/code-point.ts'
import {
  decideCluster,
  emptyCluster,
  evolveCluster,
  snapshotEventsOf,
} from '../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterCommand, ClusterState } from '../../../packages/manager/src/state/cluster-state.ts'
import { encodePlainData } from '../../../packages/manager/src/state/log/plain-data.ts'
import { MAX_STORED_BYTES } from '../../../packages/manager/src/state/stored-size.ts'
import { createSecret, createSecretWithId, nodeId, runTask } from '../../cluster/support/cluster-support.ts'

const after = (state: ClusterState, ...commands: readonly ClusterCommand[]): ClusterState =>
  decideCluster(state, commands).reduce(evolveCluster, state)

const secretOf = (id: string, value: Uint8Array, labels: Readonly<Record<string, string>> = {}): ClusterCommand => ({
  part: 'secrets',
  command: { type: 'create', id, name: id, value, labels, now: 1 },
})
const remove = (id: string): ClusterCommand => ({ part: 'secrets', command: { type: 'remove', id } })

describe('the stored size of secrets and tasks', () => {
  it('the actual size in a snapshot never exceeds the estimate, and the estimate returns to zero when everything is removed', async () => {
    const word = fc.string({ unit: codePoint, maxLength: 60 }).map((text) => text.replaceAll('\0', '') || 'x')
    const label = fc.string({ maxLength: 60 }).map((text) => text.replaceAll(/\p{Cc}/gu, ''))
    const long = fc.tuple(word, fc.integer({ min: 1, max: 12 })).map(([text, times]) => text.repeat(times))
    const template = fc.array(fc.oneof(long, fc.constant({ file: 'file', as: 'none' } as const)), { maxLength: 3 })
    const templates = fc.dictionary(fc.constantFrom('a', 'b', '$bytes'), template, { noNullPrototype: true })
    const more = fc.record(
      { templates, env: templates, service: fc.constant('s'.repeat(63)), secretSignal: fc.constant('SIGHUP') },
      { requiredKeys: [], noNullPrototype: false },
    )
    await fc.assert(
      fc.property(
        fc.uint8Array({ minLength: 1, maxLength: 200 }),
        label,
        fc.array(word, { minLength: 1, maxLength: 3 }),
        fc.oneof(word, fc.constant('\u0001'.repeat(60))),
        more,
        (value, note, words, message, fields) => {
          const secret = secretOf('s1', new Uint8Array(value), { note })
          const [grant, run] = runTask('t1', 's1') as [ClusterCommand, ClusterCommand & { part: 'tasks' }]
          const node = nodeId(1)
          const full = after(
            emptyCluster,
            secret,
            grant,
            { part: 'tasks', command: { ...run.command, ...fields, command: words } as typeof run.command },
            {
              part: 'tasks',
              command: {
                type: 'report',
                id: 't1',
                nodeId: node,
                state: 'running',
                exitCode: null,
                message: message.repeat(9),
                now: 0,
              },
            },
          )
          const size = (state: ClusterState): number => encodePlainData([...snapshotEventsOf(state)]).length
          expect(size(full) - size(emptyCluster)).toBeLessThanOrEqual(full.storedBytes)
          const gone = after(
            full,
            { part: 'tasks', command: { type: 'remove', id: 't1' } },
            { part: 'secrets', command: { type: 'release', taskId: 't1' } },
            remove('s1'),
          )
          expect(gone.storedBytes).toBe(0)
        },
      ),
    )
  })

  it.each(['templates', 'env'])('the size estimate includes 60 KB of data in the %s field of a task', (field) => {
    const [grant, run] = runTask('t1', 's1') as [ClusterCommand, ClusterCommand & { part: 'tasks' }]
    const command = { ...run.command, [field]: { A: ['x'.repeat(60_000)] } }
    const state = after(emptyCluster, createSecretWithId('s1', 'one'), grant, { part: 'tasks', command })
    expect(state.storedBytes).toBeGreaterThan(60_000)
    expect([...snapshotEventsOf(state)].reduce(evolveCluster, emptyCluster).storedBytes).toBe(state.storedBytes)
  })

  it("the size estimate counts a secret's updated labels twice, because a snapshot stores those labels twice", () => {
    const labels = { note: 'x'.repeat(4000) }
    const state = after(emptyCluster, secretOf('s1', new Uint8Array(1)), {
      part: 'secrets',
      command: { type: 'update-labels', id: 's1', labels, version: 1, now: 2 },
    })
    expect(state.storedBytes).toBeGreaterThan(8000)
    expect(after(state, remove('s1')).storedBytes).toBe(0)
  })

  it('the size estimate includes every version of a secret, and is the same after a restore from a snapshot', () => {
    const change = (command: Readonly<Record<string, unknown>>): ClusterCommand =>
      ({ part: 'secrets', command: { id: 's1', now: 1.7e12, ...command } }) as ClusterCommand
    const changed = after(
      emptyCluster,
      secretOf('s1', new Uint8Array(100)),
      ...[1, 2, 3, 4].map((at) => change({ type: 'update', value: new Uint8Array(at * 50) })),
      change({ type: 'rollback' }),
      change({ type: 'retire', valueVersion: 3 }),
      change({ type: 'update', value: new Uint8Array(7), next: true, expiresAt: 1e15 }),
      change({ type: 'switch', valueVersion: 7 }),
    )
    const size = (state: ClusterState): number => encodePlainData([...snapshotEventsOf(state)]).length
    expect(size(changed) - size(emptyCluster)).toBeLessThanOrEqual(changed.storedBytes)
    expect([...snapshotEventsOf(changed)].reduce(evolveCluster, emptyCluster).storedBytes).toBe(changed.storedBytes)
    expect(after(changed, remove('s1')).storedBytes).toBe(0)
  })

  it('refuses new data when the storage limit is reached, and accepts new data again after a removal', () => {
    const one = after(emptyCluster, createSecretWithId('s1', 'one'))
    const size = one.storedBytes
    const full = { ...one, storedBytes: MAX_STORED_BYTES - size }
    const next = createSecretWithId('s2', 'two')
    expect(after(full, next).storedBytes).toBe(MAX_STORED_BYTES)
    const over = { ...full, storedBytes: full.storedBytes + 1 }
    expect(() => decideCluster(over, [next])).toThrowCode('CLUSTER_FULL')
    expect(() => decideCluster(over, runTask('t1', 's1'))).toThrowCode('CLUSTER_FULL')
    // What takes no room, or makes some, is done in a full cluster, too.
    expect(after(over, remove('s1'), next).storedBytes).toBe(over.storedBytes)
    const beyond = { ...full, storedBytes: 2 * MAX_STORED_BYTES }
    expect(after(beyond, remove('s1')).storedBytes).toBe(2 * MAX_STORED_BYTES - size)
    expect(() => decideCluster(beyond, [createSecret('more')])).toThrowCode('CLUSTER_FULL')
  })
})

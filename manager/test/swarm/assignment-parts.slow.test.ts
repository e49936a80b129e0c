import { toBinary } from '@bufbuild/protobuf'
import * as fc from 'fast-check'
import type { AssignmentChange, AssignmentSet } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { AssignmentsMessageSchema } from '../../packages/swarm/src/gen/docker/swarmkit/v1/dispatcher_pb.ts'
import {
  createAssignmentSetAssembler,
  readAssignmentFailureCode,
  splitAssignmentSet,
} from '../../packages/swarm/src/wire/assignment-parts.ts'
import { encodeAssignmentSet } from '../../packages/swarm/src/wire/assignments.ts'
import { probeAgent } from '../support/swarm-probe.ts'
import { startManager } from '../support/swarm-server.ts'

const MIB = 1024 * 1024

const secret = (id: string, size: number): AssignmentChange => ({
  action: 'update',
  item: { kind: 'secret', secret: { id, name: id, labels: {}, value: new Uint8Array(size).fill(7) } },
})
const task = (id: string, command: readonly string[]): AssignmentChange => ({
  action: 'update',
  item: {
    kind: 'task',
    task: {
      ...{ id, nodeId: 'n1', serviceId: '', serviceName: '', slot: 0, networks: [] },
      ...{ state: 'assigned', desiredState: 'running' },
      container: {
        ...{ image: '', labels: {}, command, args: [], hostname: '', env: [], dir: '', user: '' },
        ...{ stopGraceMs: 1, secrets: [] },
      },
    },
  },
})
const setOf = (kind: AssignmentSet['kind'], changes: readonly AssignmentChange[]): AssignmentSet => ({
  kind,
  appliesTo: kind === 'complete' ? '' : '6',
  resultsIn: kind === 'complete' ? '1' : '7',
  changes,
})
const bytesOf = (set: AssignmentSet): number => toBinary(AssignmentsMessageSchema, encodeAssignmentSet(set)).length

describe('large assignment sets', () => {
  const item = fc.oneof(
    fc.nat(500_000).map((size) => (id: string) => secret(id, size)),
    fc
      .array(fc.string({ unit: 'grapheme', maxLength: 20 }), { maxLength: 3 })
      .map((words) => (id: string) => task(id, [...words, 'x'.repeat(60_000)])),
  )
  const changes = fc.array(item, { maxLength: 12 }).map((items) => items.map((make, at) => make(`i${at}`)))

  it('a large set is split into consecutively numbered messages of about 1 MiB', async () => {
    await fc.assert(
      fc.property(fc.constantFrom('complete' as const, 'incremental' as const), changes, (kind, all) => {
        const set = setOf(kind, all)
        const parts = [...splitAssignmentSet(set, true)]
        expect(parts.flatMap((part) => part.changes)).toEqual(all)
        expect(parts.map(({ appliesTo }) => appliesTo)).toEqual([
          set.appliesTo,
          ...parts.slice(0, -1).map(({ resultsIn }) => resultsIn),
        ])
        expect(parts.at(-1)).toMatchObject({ kind, resultsIn: set.resultsIn })
        for (const part of parts) expect(bytesOf(part)).toBeLessThan(1.6 * MIB)
      }),
      { numRuns: 20 },
    )
  })

  it('the node reassembles a split set when the last part arrives', () => {
    const large = setOf('complete', [
      ...['a', 'b', 'c', 'd', 'e'].map((id) => secret(id, 400_000)),
      task('t', ['true']),
    ])
    const parts = [...splitAssignmentSet(large, true)]
    expect(parts.length).toBeGreaterThan(1)
    const join = createAssignmentSetAssembler()
    expect(parts.map(join)).toEqual([...parts.slice(1).map(() => null), large])
    const next = setOf('incremental', [secret('f', 1)])
    expect(join(next)).toBe(next)
  })

  it('a complete assignment set is not split for a Docker engine, because the engine would stop the tasks missing from each part', () => {
    const changes = Array.from({ length: 9 }, (_, at) => secret(`s${at}`, 400_000))
    expect([...splitAssignmentSet(setOf('complete', changes), false)]).toEqual([setOf('complete', changes)])
    expect([...splitAssignmentSet(setOf('incremental', changes), false)].length).toBeGreaterThan(1)
  })

  it("the manager ignores the header that reports a node's failed assignment set if the header's value is not a valid error code", () => {
    expect(readAssignmentFailureCode('MOUNT_FULL')).toBe('MOUNT_FULL')
    for (const header of [null, '', 'none', 'mount full', 'MOUNT_FULL\u001b[2J', 'X'.repeat(65)])
      expect(readAssignmentFailureCode(header)).toBe(null)
  })

  it('a node receives a set with more than 64 MiB of secrets, and then accepts the next set', async () => {
    // The heartbeats wait behind the set, so a short period would end the session on a busy machine.
    const { address, member, manager } = await startManager({ periodMs: 60_000 })
    const value = new Uint8Array(511_999)
    const all = Array.from({ length: 134 }, (_, at) => secret(`s${at}`, 1)).map((change) =>
      change.action === 'update' && change.item.kind === 'secret'
        ? { ...change, item: { ...change.item, secret: { ...change.item.secret, value } } }
        : change,
    )
    const more: AssignmentSet = { ...setOf('incremental', [secret('more', 1)]), appliesTo: '1' }
    manager.work.set([setOf('complete', all), more])
    const agent = probeAgent({ credentials: await member(), managers: [address] })
    await expect.poll(() => agent.applied.length, { timeout: 120_000 }).toBe(2)
    expect(agent.applied.map(({ kind, changes }) => [kind, changes.length])).toEqual([
      ['complete', 134],
      ['incremental', 1],
    ])
  })

  it('a node that cannot apply a set reports the error code to the manager', async () => {
    const { address, member, manager } = await startManager()
    const heard: (readonly string[])[] = []
    Object.assign(manager, { assignmentsFailed: (...failure: readonly string[]) => heard.push(failure) })
    manager.work.set([setOf('complete', [secret('a', 1)])])
    const credentials = await member()
    const agent = probeAgent({
      credentials,
      managers: [address],
      apply: async (_set, count) => {
        if (count === 1) throw Object.assign(new Error('no room'), { code: 'MOUNT_FULL' })
      },
    })
    await agent.next('assignments')
    expect(heard).toEqual([[credentials.nodeId, 'MOUNT_FULL']])
  })
})

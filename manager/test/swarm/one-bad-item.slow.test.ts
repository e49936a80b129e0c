import { create, fromBinary, toBinary } from '@bufbuild/protobuf'
import { WireType } from '@bufbuild/protobuf/wire'
import type { AssignmentSet, Task, TaskStatusUpdate } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import {
  AssignmentsMessageSchema,
  UpdateTaskStatusRequestSchema,
} from '../../packages/swarm/src/gen/docker/swarmkit/v1/dispatcher_pb.ts'
import { SecretSchema, TaskSchema } from '../../packages/swarm/src/gen/docker/swarmkit/v1/task_pb.ts'
import { decodeAssignmentSet, encodeAssignmentSet } from '../../packages/swarm/src/wire/assignments.ts'
import {
  decodeTaskStatuses,
  encodeTaskStatus,
  splitStatusesIntoBatches,
} from '../../packages/swarm/src/wire/task-status.ts'
import { decodeSecret, decodeTask, encodeSecret, encodeTask } from '../../packages/swarm/src/wire/work.ts'
import { probeAgent } from '../support/swarm-probe.ts'
import { startManager } from '../support/swarm-server.ts'

const taskOf = (id: string): Task => ({
  ...{ id, nodeId: 'n', serviceId: 's', serviceName: 'web', slot: 1, state: 'assigned', desiredState: 'running' },
  ...{ networks: [] },
  container: {
    ...{ image: '', labels: {}, command: ['true'], args: [], hostname: '', env: [], dir: '', user: '', stopGraceMs: 0 },
    secrets: [],
  },
})
const setOf = (tasks: readonly Task[]): AssignmentSet => ({
  ...{ kind: 'complete', appliesTo: '', resultsIn: '1' },
  changes: tasks.map((task) => ({ action: 'update', item: { kind: 'task', task } })),
})
const ended = (taskId: string, error: string): TaskStatusUpdate => ({
  ...{ taskId, state: 'failed', at: 5, message: 'failed', error, exitCode: 1, pid: 0 },
})

describe('an assignment set with one invalid task', () => {
  const withPlugin = () => {
    const message = encodeAssignmentSet(setOf([taskOf('good'), taskOf('plugin'), taskOf('other')]))
    const item = message.changes[1]?.assignment?.item
    // What is left of a task whose runtime is a plugin.
    if (item?.case === 'task' && item.value.spec !== undefined) item.value.spec.runtime = { case: undefined }
    return message
  }

  it('decoding drops only the task that has no container', () => {
    const { changes, unreadable } = decodeAssignmentSet(withPlugin())
    expect(
      changes.flatMap(({ action, item }) => (action === 'update' && item.kind === 'task' ? [item.task.id] : [])),
    ).toEqual(['good', 'other'])
    expect(unreadable).toMatchObject([{ kind: 'task', id: 'plugin' }])
  })

  it('decoding treats an unreadable task update as a removal of that task', () => {
    const message = create(AssignmentsMessageSchema, { ...withPlugin(), type: 1, appliesTo: '1', resultsIn: '2' })
    expect(decodeAssignmentSet(message).changes).toContainEqual({
      action: 'remove',
      item: { kind: 'task', id: 'plugin' },
    })
  })
})

describe('decoding a task', () => {
  const reread = (change: (wire: ReturnType<typeof encodeTask>) => void): readonly string[] | undefined => {
    const wire = encodeTask(taskOf('t'))
    change(wire)
    return decodeTask(fromBinary(TaskSchema, toBinary(TaskSchema, wire))).container.unsupported
  }
  const bytes = (no: number, ...data: readonly number[]) => ({
    no,
    wireType: WireType.LengthDelimited,
    data: Uint8Array.of(data.length, ...data),
  })

  it("lists the task's unsupported fields, so that the application can refuse the task", () => {
    const unsupported = reread(({ spec }) => {
      const readOnly = { no: 19, wireType: WireType.Varint, data: Uint8Array.of(1) }
      spec!.runtime.value!.$unknown = [readOnly, bytes(28, 65, 76, 76), bytes(28, 66), bytes(99, 1)]
      // Limits with one that is not zero.
      spec!.$unknown = [bytes(2, 0x0a, 2, 0x10, 9)]
    })
    expect(unsupported).toEqual(['read_only', 'capability_drop', 'field 99', 'resources'])
  })

  it('empty fields that Docker’s manager writes are not reported as unsupported', () => {
    const unsupported = reread(({ spec }) => {
      spec!.runtime.value!.$unknown = [bytes(15), bytes(23), bytes(10, 1)]
      spec!.$unknown = [bytes(2, 0x0a, 0, 0x12, 0), bytes(4, 0x08, 2), bytes(5, 1)]
    })
    expect(unsupported).toBeUndefined()
  })
})

it("refuses a secret that uses Docker's templating", () => {
  const value = new TextEncoder().encode('host={{.Node.Hostname}}')
  const wire = encodeSecret({ id: 's', name: 'n', labels: {}, value })
  expect(decodeSecret(wire).value).toEqual(value)
  wire.spec!.$unknown = [
    { no: 3, wireType: WireType.LengthDelimited, data: Uint8Array.of(8, 10, 6, ...new TextEncoder().encode('golang')) },
  ]
  expect(() => decodeSecret(fromBinary(SecretSchema, toBinary(SecretSchema, wire)))).toThrowCode('MESSAGE_MALFORMED')
})

describe('task status reports', () => {
  const reread = (...updates: readonly ReturnType<typeof encodeTaskStatus>[]) => {
    const request = create(UpdateTaskStatusRequestSchema, { sessionId: 's', updates: [...updates] })
    return decodeTaskStatuses(
      fromBinary(UpdateTaskStatusRequestSchema, toBinary(UpdateTaskStatusRequestSchema, request)),
    )
  }

  it('a long error message in a report is truncated', () => {
    const [short, long, split] = reread(
      encodeTaskStatus(ended('a', 'x'.repeat(4096))),
      encodeTaskStatus(ended('b', 'x'.repeat(4097))),
      encodeTaskStatus(ended('c', '😀'.repeat(4097))),
    )
    expect(short?.error).toBe('x'.repeat(4096))
    expect(long?.error).toBe(`${'x'.repeat(4095)}…`)
    expect(split?.error).toBe(`${'😀'.repeat(2047)}…`)
  })

  it('an error message in a report may contain any bytes', () => {
    const wire = encodeTaskStatus(ended('a', ''))
    wire.status!.err = Uint8Array.of(0x66, 0xe9, 0xff, 0x00, 0x67)
    expect(reread(wire)[0]?.error).toBe('f\ufffd\ufffd\0g')
  })

  it('an unreadable report does not affect the other reports', () => {
    const odd = encodeTaskStatus(ended('odd', ''))
    odd.status!.state = 5 as never
    expect(
      reread(encodeTaskStatus(ended('a', '')), odd, encodeTaskStatus(ended('b', ''))).map(({ taskId }) => taskId),
    ).toEqual(['a', 'b'])
  })

  it('many large reports are split into requests of less than 4 MiB', () => {
    const batches = [
      ...splitStatusesIntoBatches(Array.from({ length: 2500 }, (_, at) => ended(`t${at}`, '€'.repeat(5000)))),
    ]
    expect(batches.flat()).toHaveLength(2500)
    for (const batch of batches) {
      const request = create(UpdateTaskStatusRequestSchema, { sessionId: 's', updates: batch.map(encodeTaskStatus) })
      expect(toBinary(UpdateTaskStatusRequestSchema, request).length).toBeLessThan(4_194_304)
    }
  })
})

it('a node keeps its session after an unreadable task and an oversized report', async () => {
  const { address, member, manager } = await startManager()
  const bad = taskOf('bad')
  const agent = probeAgent({ credentials: await member(), managers: [address] })
  await agent.next('assignments')
  const changes = setOf([taskOf('good'), { ...bad, container: { ...bad.container, image: 'x'.repeat(5000) } }]).changes
  manager.work.set([...manager.work.get(), { kind: 'incremental', appliesTo: '1', resultsIn: '2', changes }])
  expect(await agent.next('assignment-unreadable')).toMatchObject({ kind: 'task', id: 'bad' })
  agent.report([ended('good', `${'x'.repeat(5000)}\ud800`)])
  await expect
    .poll(() => manager.statuses.map(({ taskId, state }) => [taskId, state]), { timeout: 20_000 })
    .toEqual([
      ['bad', 'rejected'],
      ['good', 'failed'],
    ])
  expect(agent.events.filter(({ type }) => type === 'disconnected')).toEqual([])
})

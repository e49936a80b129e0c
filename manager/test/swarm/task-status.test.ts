import { fromBinary, toBinary } from '@bufbuild/protobuf'
import { expect, it } from 'vitest'
import { UpdateTaskStatusRequest_TaskStatusUpdateSchema as UpdateSchema } from '../../packages/swarm/src/gen/docker/swarmkit/v1/dispatcher_pb.ts'
import { encodeTaskStatus } from '../../packages/swarm/src/wire/task-status.ts'

it.each([2 ** 31, 2 ** 32, -(2 ** 31) - 1, 0.5, Number.NaN])(
  'a task status with the invalid exit code %d is sent without an exit code',
  (exitCode) => {
    const update = encodeTaskStatus({ taskId: 't1', state: 'failed', at: 1, message: '', error: '', exitCode, pid: 7 })
    const { taskId, status } = fromBinary(UpdateSchema, toBinary(UpdateSchema, update))
    expect([taskId, status?.runtimeStatus.case]).toEqual(['t1', undefined])
  },
)

import { expect, it } from 'vitest'
import { freshRoot } from '../../../../test/packages/secrets/node/tmpfs-root.ts'
import { copyData } from '../../../../test/support/copy-data.ts'
import { requires } from '../../../../test/support/probes.ts'
import { until } from '../../../../test/support/until.ts'
import type { ApprovedAnswer, NodeAnswer, WaitingNodeAnswer } from '../../../packages/contract/src/answers/nodes.ts'
import type { TaskAnswer } from '../../../packages/contract/src/answers/tasks.ts'
import { type Running, Sandbox } from '../../cluster/support/cluster-processes.ts'
import { answerOf } from '../../cluster/support/operator-command.ts'

it(
  'two machines that were cloned from one disk are detected, and get no task until an operator approves one of the machines',
  requires('tmpfs'),
  async () => {
    await using sandbox = new Sandbox()
    const manager = await sandbox.manager()
    const { nodeId, process: before, data } = await sandbox.worker(manager, 'original')
    await before.kill('SIGTERM')
    copyData(data, sandbox.path('copy'))
    const start = (name: string): Running =>
      sandbox.start(['worker', '--data', sandbox.path(name), '--join', manager.address, '--secrets', freshRoot()])
    const [original, copy] = [start('original'), start('copy')]

    await manager.process.wait('identity-duplicated', (line) => line['nodeId'] === nodeId)
    const stateOf = async () =>
      (await manager.call<readonly NodeAnswer[]>('node/ls')).find(({ id }) => id === nodeId)?.state
    expect(await stateOf()).toBe('duplicated')
    expect(await manager.call<readonly WaitingNodeAnswer[]>('node/waiting')).toMatchObject([{ id: nodeId }])
    await original.wait('disconnected', (line) => line['code'] === 'RECOVERY_AWAITS_APPROVAL')
    await copy.wait('disconnected', (line) => line['code'] === 'RECOVERY_AWAITS_APPROVAL')
    const task = await manager.call<TaskAnswer>('task/run', { node: nodeId, secrets: [], command: ['true'] })

    await copy.kill('SIGTERM')
    expect(copy.events.some(({ event }) => event === 'task-started')).toBe(false)
    expect(original.events.some(({ event }) => event === 'task-started')).toBe(false)
    expect(answerOf<ApprovedAnswer>(await manager.operate(['node', 'approve', nodeId]))).toEqual({
      id: nodeId,
      until: null,
    })
    await original.wait('task-ended', (line) => line['taskId'] === task.id)
    await until('the node', async () => (await stateOf()) === 'ready')
    expect(answerOf(await manager.operate(['node', 'approve', nodeId]))).toEqual({ id: nodeId, until: null })
  },
)

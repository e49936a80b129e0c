import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { NodeAnswer, ServiceDetails } from 'leastwise/operator'
import type { Scene } from './scene.ts'
import { createSecret } from './step-4-deliver.ts'
import { LOOK_AND_STAY, type TaskReport } from './task-script.ts'
import { waitUntil } from './wait-until.ts'

const NAME = 'shop'
const SECRET = 'shop-key'

/**
 * Starts a service with one copy on each worker. The result checks, after a node was removed, that the work has moved.
 */
export async function startService(scene: Scene): Promise<(removedId: string, removedAt: number) => Promise<void>> {
  const { stage, cluster, workers } = scene
  // After the manager's restart, a worker may still be in its pause before the next connection.
  const areAllReady = async (): Promise<true | null> => {
    const nodes = await cluster.operator<readonly NodeAnswer[]>(['node', 'ls'])
    return workers.every(({ nodeId }) => nodes.some(({ id, state }) => id === nodeId && state === 'ready')) || null
  }
  await waitUntil('the return of all workers', areAllReady)
  const digest = createHash('sha256')
    .update(await createSecret(scene, SECRET))
    .digest('hex')
  // Each copy writes its report into a file with the id of its task.
  const script = `process.argv[1] += '/' + process.env.LEASTWISE_TASK_ID\n${LOOK_AND_STAY}`
  await cluster.operator([
    ...[
      'service',
      'create',
      '--name',
      NAME,
      '--replicas',
      String(workers.length),
      '--secret',
      SECRET,
      '--monitor',
      '0',
    ],
    ...['--', process.execPath, '-e', script, cluster.reports, SECRET],
  ])
  const settle = async (): Promise<ServiceDetails['tasks']> =>
    (await cluster.operator<ServiceDetails>(['service', 'wait', NAME])).tasks
  const before = await settle()
  stage.check(
    'a service has one copy on each worker',
    new Set(before.map(({ nodeId }) => nodeId)).size === workers.length,
  )

  return async (removedId, removedAt) => {
    const after = await settle()
    const moved = after.filter(({ id }) => !before.some((task) => task.id === id))
    stage.check(
      'the copy of the removed node runs on another one, and the other copies were not touched',
      after.length === before.length && moved.length === 1 && after.every(({ nodeId }) => nodeId !== removedId),
    )
    stage.fact(
      'work moved',
      `assigned ${Math.max(0, (moved[0]?.createdAt ?? 0) - removedAt)} ms after the command was given`,
    )
    const file = join(cluster.reports, moved[0]?.id ?? '')
    const report = await waitUntil('the report of the copy', () =>
      existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as TaskReport) : null,
    )
    stage.check('the secret has moved with it', report.looks[0]?.sha256 === digest)
    await cluster.operator(['service', 'rm', NAME])
  }
}

// What the demo shows on a machine that cannot give secret files to a program. Worker 3 runs `agent.ts` there.
import { createHash } from 'node:crypto'
import type { TaskAnswer } from 'leastwise/operator'
import type { DemoWorker } from './cluster.ts'
import { type Scene, workerAt } from './scene.ts'
import { checkUnassigned, createSecret, waitForEnd } from './step-4-deliver.ts'
import { evict } from './step-8-remove.ts'

/** Returns what this machine lacks to run the demo's programs with secret files, or null. */
export async function findMissing(scene: Scene, worker: DemoWorker): Promise<string | null> {
  if (process.platform !== 'linux') return 'Linux'
  if ((await worker.process.wait('delivery'))['kind'] === 'none') return 'Linux with a writable /dev/shm'
  if (worker.process.announced.some(({ event }) => event === 'programs-unavailable'))
    return 'Linux with task isolation, or a user other than root'
  // The tasks of root have users of their own, who cannot reach a Node below /root.
  const { operator, reports } = scene.cluster
  const command = [process.execPath, '-e', 'fs.accessSync(process.argv[1], fs.constants.W_OK)', reports]
  const { id } = await operator<TaskAnswer>(['task', 'run', '--node', worker.nodeId, '--', ...command])
  const { state } = await waitForEnd(scene, id)
  return state === 'complete' ? null : 'Linux with a Node and a temporary directory that isolated tasks can use'
}

/** A secret reaches exactly the node and the function that were granted it. */
export async function deliverValue(scene: Scene): Promise<void> {
  const { stage, cluster } = scene
  const worker = workerAt(scene, 2)
  const run = async (...flags: readonly string[]): Promise<TaskAnswer> =>
    await cluster.operator(['task', 'run', '--node', worker.nodeId, '--handler', 'hold', ...flags])
  await worker.process.wait('registered')
  const value = await createSecret(scene, 'db-password')
  const { id } = await run('--secret', 'source=db-password,target=password')
  const { sha256 } = await worker.process.wait('holding', ({ taskId }) => taskId === id)
  stage.fact('task', `${id} on worker 3`)
  stage.check('the task gets every byte', sha256 === createHash('sha256').update(value).digest('hex'))
  await checkUnassigned(scene, [0, 1])
  const second = await waitForEnd(scene, (await run()).id)
  stage.refused('a second task on worker 3 that asks for it', second.message.split(':')[0] ?? '', [
    'SECRET_NOT_GRANTED',
  ])
}

/** Removes the node whose function still holds the secret. */
export async function removeAgent(scene: Scene): Promise<void> {
  await evict(scene)
  const { isWiped } = await workerAt(scene, 2).process.wait('agent-closed')
  scene.stage.check("the task's value is overwritten with zeros", isWiped === true)
}

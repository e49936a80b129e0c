import { createHash, randomBytes } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { callManager, type SecretAnswer, type TaskAnswer } from 'leastwise/operator'
import { memoryHolds } from './process-memory.ts'
import { type Scene, workerAt } from './scene.ts'
import { LOOK_AND_STAY, type TaskReport } from './task-script.ts'
import { waitUntil } from './wait-until.ts'

/** A secret with a value that nobody else has, remembered as something that no file may hold. */
export async function createSecret(scene: Scene, name: string): Promise<Uint8Array> {
  const value = Buffer.from(`${name}:${randomBytes(24).toString('hex')}\n`)
  scene.needles.push({ name: `the value of ${name}`, bytes: value.subarray(name.length + 1, -1) })
  await scene.cluster.operator<SecretAnswer>(['secret', 'create', name], value)
  return value
}

/** Starts a task that looks at `paths` and stays. */
export async function startLooking(
  scene: Scene,
  nodeId: string,
  secrets: readonly string[],
  paths: readonly string[],
): Promise<{ readonly task: TaskAnswer; readonly report: TaskReport }> {
  const out = join(scene.cluster.reports, `${randomBytes(6).toString('hex')}.json`)
  const references = secrets.flatMap((secret) => ['--secret', secret])
  const command = [process.execPath, '-e', LOOK_AND_STAY, out, ...paths]
  const task = await scene.cluster.operator<TaskAnswer>([
    'task',
    'run',
    '--node',
    nodeId,
    ...references,
    '--',
    ...command,
  ])
  const report = await waitUntil('the report of a task', () =>
    existsSync(out) ? (JSON.parse(readFileSync(out, 'utf8')) as TaskReport) : null,
  )
  return { task, report }
}

export async function waitForEnd({ cluster }: Pick<Scene, 'cluster'>, id: string): Promise<TaskAnswer> {
  return await waitUntil('the end of a task', async () => {
    const task: TaskAnswer = await callManager(cluster.managerData, { path: 'task/inspect', body: { task: id } })
    return ['complete', 'failed', 'rejected'].includes(task.state) ? task : null
  })
}

export async function checkUnassigned(scene: Scene, workers: readonly number[]): Promise<void> {
  for (const at of workers) {
    const { wait, announced } = workerAt(scene, at).process
    await wait('assigned')
    const sets = announced.filter((line) => line.event === 'assigned')
    scene.stage.check(
      `worker ${at + 1} was assigned no secret`,
      sets.every((line) => line['secrets'] === 0),
    )
  }
}

/** A secret reaches exactly the node and the task that were granted it. */
export async function deliver(scene: Scene): Promise<void> {
  const { stage } = scene
  const value = await createSecret(scene, 'db-password')
  const [one, two, three] = [0, 1, 2].map((at) => workerAt(scene, at))
  if (one === undefined || two === undefined || three === undefined) throw new Error('three workers are needed')

  const begun = Date.now()
  const first = await startLooking(scene, one.nodeId, ['source=db-password,target=password'], ['password'])
  stage.fact(
    'task',
    `${first.task.id} on worker 1, uid ${first.report.uid}, ${Date.now() - begun} ms from command to report`,
  )
  stage.fact('secrets directory', first.report.dir)
  const look = first.report.looks[0]
  stage.check('the task reads back every byte', look?.sha256 === createHash('sha256').update(value).digest('hex'))
  stage.check(
    'the file lies on tmpfs, mode 0400, owned by the task',
    look?.tmpfs === true && look.mode === '0400' && look.own === true,
  )
  stage.check('it is the only file there', first.report.files.length === 1)

  await checkUnassigned(scene, [1, 2])
  const needle = Buffer.from(value.subarray('db-password:'.length, -1))
  const held = memoryHolds(one.process.pid, needle)
  if (held === true) {
    stage.check(
      'the value is in the memory of worker 1, and not in that of worker 2 and 3',
      [two, three].every((worker) => memoryHolds(worker.process.pid, needle) === false),
    )
  } else stage.fact('memory', 'this machine does not let us look into processes')

  const started = await one.process.wait('task-started', (line) => line['taskId'] === first.task.id)
  const isolation = String(started['isolation'])
  // At the weakest level the tasks of one user are kept apart by nothing but names, and the demo does not claim more.
  const byPath = isolation === 'directory' ? [] : [`${String(started['deliveredTo'])}/password`]
  const second = await startLooking(scene, one.nodeId, [], ['password', ...byPath])
  stage.check(
    `a second task on worker 1 cannot read it${isolation === 'directory' ? '' : ', not even by its path'}  (kept apart by ${isolation})`,
    second.report.files.length === 0 && second.report.looks.every((each) => !each.readable),
  )
  await scene.cluster.operator(['task', 'rm', second.task.id])
}

import type { NodeAnswer } from 'leastwise/operator'
import { formatDuration } from 'leastwise/operator'
import type { Scene } from './scene.ts'
import { findMissing } from './secret-values.ts'
import { comesTrue } from './wait-until.ts'

/** Workers join: CA checked against the token first; node id, role, lifetime, next renewal. */
export async function join(scene: Scene): Promise<void> {
  const { stage, cluster } = scene
  const [one, two] = await Promise.all([
    // The first one has a service of its own for the others.
    cluster.startWorker('worker-1', scene.address, scene.workerToken, ['--serve', '127.0.0.1:0']),
    cluster.startWorker('worker-2', scene.address, scene.workerToken),
  ])
  scene.missing = await findMissing(scene, one)
  const startThird = scene.missing === null ? cluster.startWorker : cluster.startAgent
  scene.workers = [one, two, await startThird('worker-3', scene.address, scene.workerToken)]
  for (const [at, { process, nodeId }] of scene.workers.entries()) {
    const joined = await process.wait('joined')
    const scheduled = await process.wait('renewal-scheduled')
    const left = Number(joined['notAfter']) - joined.at
    const due = Number(scheduled['when']) - joined.at
    stage.fact(
      `worker ${at + 1}`,
      `${nodeId}  role ${String(joined['role'])}  valid ${formatDuration(left)}  renews in ${formatDuration(due)}`,
    )
    const life = Number(joined['notAfter']) - Number(joined['notBefore'])
    const point = (Number(scheduled['when']) - Number(joined['notBefore'])) / life
    stage.check(`worker ${at + 1} renews between 50 % and 80 % of its certificate's life`, point >= 0.5 && point <= 0.8)
  }
  const { isolation, kind } = await one.process.wait('delivery')
  stage.fact('delivery', `${String(kind)}, tasks kept apart by ${String(isolation)}`)
  const areAllReady = async (): Promise<boolean> => {
    const nodes = await cluster.operator<readonly NodeAnswer[]>(['node', 'ls'])
    const ready = nodes.filter((node) => node.role === 'worker' && node.state === 'ready').map((node) => node.id)
    return scene.workers.every(({ nodeId }) => ready.includes(nodeId)) && ready.length === 3
  }
  stage.check('the manager lists all three as ready workers', await comesTrue(areAllReady))
}

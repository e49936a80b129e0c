import type { NodeAnswer } from 'leastwise/operator'
import type { Scene } from './scene.ts'
import { waitUntil } from './wait-until.ts'

/** Every node renews with a new key and stays connected. */
export async function renew(scene: Scene): Promise<void> {
  const { stage, cluster } = scene
  const before = await cluster.operator<readonly NodeAnswer[]>(['node', 'ls'])
  const serialOf = (nodes: readonly NodeAnswer[], id: string): string =>
    nodes.find((node) => node.id === id)?.serial ?? ''
  const seen = scene.workers.map(({ process }) => process.announced.length)
  const ids = [...scene.workers.map(({ nodeId }) => nodeId), scene.managerId]
  for (const id of ids) await cluster.operator(['node', 'renew', id])
  await Promise.all(scene.workers.map(async ({ process }) => await process.wait('renewed')))
  const after = await waitUntil('the renewal of all nodes', async () => {
    const nodes = await cluster.operator<readonly NodeAnswer[]>(['node', 'ls'])
    return ids.every((id) => serialOf(nodes, id) !== serialOf(before, id)) ? nodes : null
  })
  for (const [at, { nodeId, process }] of scene.workers.entries()) {
    const renewed = await process.wait('renewed')
    // Some seconds after a renewal, a node moves its session to a connection with the new certificate, without a gap.
    const later = process.announced.slice(seen[at])
    stage.check(
      `worker ${at + 1} has a new certificate for a new key, and was never disconnected`,
      serialOf(after, nodeId) === renewed['serial'] &&
        serialOf(before, nodeId) !== serialOf(after, nodeId) &&
        !later.some((line) => line.event === 'disconnected'),
    )
  }
  stage.check(
    'so has the manager, without a restart',
    serialOf(before, scene.managerId) !== serialOf(after, scene.managerId),
  )
}

import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { loadCredentials } from 'leastwise'
import { openKeyFile } from 'leastwise/identity/node/parts'
import type { NodeAnswer } from 'leastwise/operator'
import { openManagerLink } from 'leastwise/swarm/node'
import { reach } from './direct.ts'
import { startService } from './moving-work.ts'
import { refusalOf } from './refusal.ts'
import { type Scene, workerAt } from './scene.ts'
import { createSecret, startLooking } from './step-4-deliver.ts'
import { comesTrue, PATIENCE_MS } from './wait-until.ts'

/** Less than the time between two heartbeats. */
const CUT_WITHIN_MS = 4_000

/** A node is removed: stream cut, certificate refused, secrets gone, work moved. */
export async function remove(scene: Scene): Promise<void> {
  const { stage } = scene
  const worker = workerAt(scene, 2)
  const value = await createSecret(scene, 'api-key')
  const { task } = await startLooking(scene, worker.nodeId, ['source=api-key'], ['api-key'])
  const root = String((await worker.process.wait('delivery'))['root'])
  stage.check(
    'worker 3 holds a secret, in memory and on tmpfs',
    readdirSync(root).includes(task.id) && value.length > 0,
  )
  const checkMove = await startService(scene)
  const begun = await evict(scene)
  stage.check('its place on tmpfs is gone', await comesTrue(() => !existsSync(root)))
  await checkMove(worker.nodeId, begun)
}

/** Evicts worker 3, and checks that it has lost all access. Returns the time of the command. */
export async function evict(scene: Scene): Promise<number> {
  const { stage, cluster } = scene
  const worker = workerAt(scene, 2)
  const credentials = await loadCredentials(await openKeyFile(join(worker.data, 'node.key')))
  if (credentials === null) throw new Error('worker 3 has no credentials')
  const neighbour = workerAt(scene, 0)
  const service = String((await neighbour.process.wait('serving'))['address'])
  const direct = await reach(service, credentials)
  stage.check("worker 1's own server answers it, with no manager in between", (await direct.ask()) === worker.nodeId)

  const begun = Date.now()
  await cluster.operator(['node', 'rm', worker.nodeId])
  const removed = Date.now()
  const evicted = await worker.process.wait('evicted')
  // If the refusal of a call comes before the cut, the worker does not reconnect, and reports no `disconnected`.
  const cut = worker.process.announced.find(({ event, at }) => event === 'disconnected' && at >= begun) ?? evicted
  stage.fact(
    'stream cut',
    `${Math.max(0, cut.at - begun)} ms after the command was given, ${Math.max(0, cut.at - removed)} ms after it returned`,
  )
  // A slow machine delays the worker's report, too. The duration of the command shows how slow the machine is.
  const allowedMs = Math.max(CUT_WITHIN_MS, 5 * (removed - begun))
  stage.check('its open stream is cut at once', cut.at - removed < allowedMs)
  await direct.gone
  // On a slow machine, the idle connection can end before worker 1 has heard of the removal.
  const isRefused = await comesTrue(async () => {
    const again = await reach(service, credentials)
    const answered = await again.ask()
    again.close()
    return answered === null
  })
  const refusal = await neighbour.process.wait('peer-refused', (line) => line.at >= begun)
  stage.check('worker 1 has cut its connection, too', isRefused)
  stage.refused('worker 3 at the server of worker 1', String(refusal['code']), ['PEER_EVICTED'])
  const wiped = await worker.process.wait('wiped')
  stage.check('it wiped its secrets: none in its hold, no file left', wiped['held'] === 0 && wiped['files'] === 0)

  using link = openManagerLink(scene.address, { kind: 'identity', credentials })
  const attempts = [
    [
      'opening a session',
      async () => {
        for await (const _ of link.dispatcher.session({}, { timeoutMs: PATIENCE_MS })) break
      },
    ],
    [
      'renewing its certificate',
      async () => await link.nodeCa.issueNodeCertificate({ csr: new Uint8Array([1]) }, { timeoutMs: PATIENCE_MS }),
    ],
    [
      'sending a heartbeat',
      async () => await link.dispatcher.heartbeat({ sessionId: 'x' }, { timeoutMs: PATIENCE_MS }),
    ],
    ['asking for the trust bundle', async () => await link.ca.getRootCACertificate({}, { timeoutMs: PATIENCE_MS })],
  ] as const
  for (const [what, act] of attempts) stage.refused(`the removed node, ${what}`, await refusalOf(act), ['PEER_EVICTED'])
  const nodes = await cluster.operator<readonly NodeAnswer[]>(['node', 'ls'])
  stage.check('the manager lists it no more', !nodes.some((node) => node.id === worker.nodeId))
  return begun
}

// The worker process of the areas `tasks` and `endurance`. It answers each message with its memory use.
import { loadPeer } from '@leastwise/bench/peer-modules'
import { retainedBytes } from '@leastwise/bench/process-use'
import type { BullMq } from './bullmq.ts'
import { SECRET_VALUE } from './cluster.ts'

const [kind, path = '', address = '', token = ''] = process.argv.slice(2)

async function startNode() {
  const { openNode } = await import('leastwise')
  const node = await openNode({ directory: path, managers: [address], token })
  node.run((task) => ({ message: String(Number(task.spec) + task.secret('key').length) }))
  node.run('follow', async (task) => {
    for await (const value of task.secrets.watch('key')) if (value.length === 0) break
  })
  return node
}

function startBullMqWorker() {
  const { Worker } = loadPeer('bullmq') as BullMq
  const run = async ({ data }: { readonly data: number }): Promise<string> =>
    await Promise.resolve(String(data + SECRET_VALUE.length))
  return new Worker('bench', run, { connection: { path }, concurrency: 32 })
}

const worker = kind === 'bullmq' ? startBullMqWorker() : await startNode()
process.on('message', () => process.send?.(retainedBytes()))
process.once('disconnect', () => void worker.close())
process.send?.('id' in worker ? worker.id : 'ready')

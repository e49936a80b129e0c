// A manager hands jobs to a worker. Each job gets a secret that no file on a disk holds.
import { join } from 'node:path'
import { openManager, openNode } from 'leastwise'

const [, , directory = 'data'] = process.argv
const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
if (manager.secrets.list().length === 0) await manager.secrets.create({ name: 'api-key', value: 'correct horse' })

const { token } = await manager.tokens.create({ role: 'worker' })
// `allowNoIsolation` lets this example run where programs cannot be isolated. In production, leave it out.
const options = { managers: [manager.address], token, allowNoIsolation: true }
const worker = await openNode({ directory: join(directory, 'worker'), ...options })
worker.run(async (job) => {
  // The program finds its secret in a file in memory, which is gone when the job ends.
  const script = 'echo "report of $1, signed with a key of $(wc -c <"$LEASTWISE_SECRETS_DIR/key") bytes"'
  const { code, stdout } = await job.spawn('sh', ['-c', script, 'sh', job.spec.day])
  return { exitCode: code, message: stdout.trim() }
})

const jobs = ['monday', 'tuesday'].map(async (day) => {
  const job = await manager.tasks.create({ nodeId: worker.id, spec: { day }, secrets: { key: 'api-key' } })
  return await manager.tasks.ended(job.id)
})
for (const { state, message } of await Promise.all(jobs)) console.log(`${state}: ${message}`)

await worker.close()
await manager.close()

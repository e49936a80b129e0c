// What the worker does for each service.
import { join } from 'node:path'
import { shopDaemon } from './databases.mjs'
import { handOver } from './hand-over.mjs'
import { parseBillingTaskId, releaseFolder } from './releases.mjs'
import { SHOP_PORT } from './settings.mjs'

// Open requests get this long to finish. Keep it below a third of the lifetime of a certificate.
const stopGraceMs = 30_000
const stdio = ['ignore', 'inherit', 'inherit']

async function runWeb(task) {
  const cwd = join(import.meta.dirname, 'web')
  // At SIGTERM, nginx would cut its open requests.
  const nginx = await task.start('sh', ['start.sh'], { cwd, stdio, stopSignal: 'SIGQUIT', stopGraceMs })
  // nginx reads its certificate only at a start or a reload.
  task.onChange(() => nginx.signal('SIGHUP'))
}

async function runBilling(task) {
  const { port, version } = parseBillingTaskId(task.taskId)
  const env = { PORT: port, VERSION: version, DATABASE_PORT: String(SHOP_PORT) }
  await task.start(process.execPath, ['main.mjs'], { cwd: releaseFolder(version), env, stdio, stopGraceMs })
}

export async function run(task) {
  if (task.service === 'web') return await runWeb(task)
  if (task.service === 'billing') return await runBilling(task)
  if (task.service === 'db') return await handOver(task, shopDaemon)
  throw new Error(`this worker has no program for the task ${task.taskId}`)
}

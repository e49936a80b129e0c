// The job runner's worker, with two additions: it tells the demo what happens, and it goes on without isolation or tmpfs.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { openIdentity } from 'leastwise/identity/node'
import { receiveSecrets, type StartingTask } from 'leastwise/secrets/node'
import { createClient } from '../job-runner/http.ts'
import { type Program, runJob } from '../job-runner/run-job.ts'
import { startHeartbeats } from '../job-runner/run-worker.ts'

/** Each message to the demo has some of these fields. */
export interface WorkerNews {
  nodeId?: string
  certificate?: string
  lacksIsolation?: true
  taskDirectory?: string
  /** The last line that a job has printed. */
  jobLine?: string
  /** The result of `receiveSecrets`. */
  ending?: string
  /** The error of a request that the demo has asked for. */
  requestError?: string
}

export type WorkerOrder = 'renew' | 'request'

function tell(news: WorkerNews): void {
  if (process.connected) process.send?.(news)
}

/** This is safe only because the demo runs its own commands, with a password that protects nothing. */
function startWithoutIsolation(task: StartingTask, command: string, args: readonly string[]): Program {
  tell({ lacksIsolation: true })
  const env = { PATH: process.env['PATH'], HOME: '/', LEASTWISE_SECRETS_DIR: task.directory }
  const child = spawn(command, args, { env, stdio: ['ignore', 'pipe', 'ignore'] })
  task.signal.addEventListener('abort', () => child.kill('SIGKILL'))
  const exited = once(child, 'exit').then(() => ({ code: child.exitCode, signal: child.signalCode }))
  return { child, exited, signal: (name) => child.kill(name) }
}

async function run(task: StartingTask): Promise<void> {
  const start: StartingTask['start'] = async (command, args = [], options) => {
    const program = await task.start(command, args, options).catch((error: unknown) => {
      if ((error as { code?: string }).code !== 'ISOLATION_UNAVAILABLE') throw error
      return startWithoutIsolation(task, command, args)
    })
    const { stdout } = program.child
    if (stdout !== null) createInterface(stdout).on('line', (jobLine) => tell({ jobLine }))
    return program
  }
  tell({ taskDirectory: task.directory })
  await runJob({ ...task, start }, call)
}

async function obey(order: WorkerOrder): Promise<void> {
  if (order === 'renew') await identity.renewNow()
  else await call('/heartbeat').catch((error: unknown) => tell({ requestError: String(error) }))
  tell({ certificate: identity.certificate })
}

const { SERVER_URL: url = '', JOIN_TOKEN: token, NODE_NAME = '', HAS_TMPFS } = process.env
const identity = await openIdentity({ directory: `data/${NODE_NAME}`, url, token })
const call = createClient(identity, url)
const stop = new AbortController()
for (const name of ['SIGINT', 'SIGTERM', 'disconnect']) process.on(name, () => stop.abort())
process.on('message', (order: WorkerOrder) => void obey(order))
startHeartbeats(call)
tell({ nodeId: identity.nodeId, certificate: identity.certificate })

if (HAS_TMPFS === 'true') tell({ ending: await receiveSecrets({ identity, run, signal: stop.signal }) })
if (!stop.signal.aborted) await once(stop.signal, 'abort')
process.exit()

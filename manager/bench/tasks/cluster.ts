import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { type Manager, openManager } from 'leastwise'

/** The value of the secret `key`. A task's result is its number plus the length of this value. */
export const SECRET_VALUE = 'amber'

/** A child process that runs `worker.ts`. */
export interface WorkerProcess extends AsyncDisposable {
  readonly child: ChildProcess
  /** The first message of the process. A node sends its id. */
  readonly greeting: string
}

export async function startWorkerProcess(...args: readonly string[]): Promise<WorkerProcess> {
  const child = fork(join(import.meta.dirname, 'worker.js'), args)
  const exited = once(child, 'exit')
  const [greeting] = (await Promise.race([once(child, 'message'), exited])) as [unknown]
  if (typeof greeting !== 'string') throw new Error('the worker of the bench ended at its start')
  const stop = async (): Promise<void> => {
    if (child.connected) child.disconnect()
    await exited
  }
  return { child, greeting, [Symbol.asyncDispose]: stop }
}

/** A manager in this process, with its log on disk, and one worker in another process. */
export interface TaskCluster extends AsyncDisposable {
  readonly manager: Manager
  readonly worker: WorkerProcess
  /** Creates a task with a secret, and resolves with the task's result. */
  readonly runTask: (number: number) => Promise<string>
}

export async function openTaskCluster(directory: string): Promise<TaskCluster> {
  const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
  await manager.secrets.create({ name: 'key', value: SECRET_VALUE })
  const { token } = await manager.tokens.create({ role: 'worker' })
  const worker = await startWorkerProcess('node', join(directory, 'worker'), manager.address, token)
  return {
    manager,
    worker,
    runTask: async (number) => {
      const { id } = await manager.tasks.create({ nodeId: worker.greeting, spec: number, secrets: { key: 'key' } })
      return (await manager.tasks.ended(id)).message
    },
    [Symbol.asyncDispose]: async () => {
      await worker[Symbol.asyncDispose]()
      await manager.close()
    },
  }
}

/** Runs `count` jobs, of which `callers` are under way at a time, and checks each result. */
export async function runJobs(job: TaskCluster['runTask'], count: number, callers: number): Promise<void> {
  let begun = 0
  const call = async (): Promise<void> => {
    while (begun < count) {
      const number = (begun += 1)
      const result = await job(number)
      if (result !== String(number + SECRET_VALUE.length)) throw new Error(`job ${number} has the result ${result}`)
    }
  }
  await Promise.all(Array.from({ length: callers }, call))
}

import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { parseNodeSubject } from '@leastwise/identity/certificate/names/node-identity.ts'
import { parseCertificateChain } from 'leastwise/identity/parts'
import type { NodeCredentials } from 'leastwise/swarm'
import { openManagerLink } from 'leastwise/swarm/node'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { walkLiveDirectory } from '../../../examples/sdk-demo/live-directory.ts'
import type { StatusAnswer } from '../../packages/contract/src/answers/health.ts'
import type { TaskAnswer } from '../../packages/contract/src/answers/tasks.ts'
import { encodeTaskStatus } from '../../packages/swarm/src/wire/task-status.ts'
import { type Manager, Sandbox, type WorkerProcess } from '../cluster/support/cluster-processes.ts'
import { contentOfKeyFile } from '../cluster/support/key-file-of-a-process.ts'

/** Whoever has taken a worker asks for as much as the protocol allows. */

let sandbox: Sandbox
let manager: Manager
let worker: WorkerProcess

beforeAll(async () => {
  sandbox = new Sandbox()
  manager = await sandbox.manager()
  worker = await sandbox.worker(manager, 'taken')
  await worker.process.kill('SIGTERM')
})
afterAll(async () => {
  await sandbox[Symbol.asyncDispose]()
})

async function credentialsOf({ data }: WorkerProcess): Promise<NodeCredentials> {
  const { privateKey, certificateChain, trustBundle } = await contentOfKeyFile(join(data, 'node.key'))
  const [leaf] = parseCertificateChain(certificateChain ?? '')
  return {
    ...parseNodeSubject(leaf!.subject),
    ...{ privateKey, certificateChain: certificateChain ?? '', trustBundle: new TextEncoder().encode(trustBundle) },
    ...{ notBefore: leaf!.notBefore, notAfter: leaf!.notAfter },
  }
}

const bytesOf = (directory: string): number =>
  walkLiveDirectory(() =>
    readdirSync(directory, { recursive: true, encoding: 'utf8' }).reduce(
      (sum, name) => sum + statSync(join(directory, name)).size,
      0,
    ),
  )

it("a worker cannot fill the manager's state log or disk by repeating a task status report", async () => {
  const task = await manager.call<TaskAnswer>('task/run', { node: worker.nodeId, command: ['sleep', '9'], secrets: [] })
  using link = openManagerLink(manager.address, { kind: 'identity', credentials: await credentialsOf(worker) })
  const session = link.dispatcher.session({ sessionId: '' })[Symbol.asyncIterator]()
  const first = await session.next()
  const sessionId = first.done === true ? '' : first.value.sessionId
  // The log writes each of these letters in six bytes.
  const message = '\u0001'.repeat(512)
  const updates = Array.from({ length: 7000 }, (_, at) =>
    encodeTaskStatus({
      ...{ taskId: task.id, state: at % 2 === 0 ? 'starting' : 'running', at: 1000 },
      ...{ message, error: '', exitCode: null, pid: 0 },
    }),
  )
  const before = bytesOf(manager.data)
  for (let time = 0; time < 3; time += 1) {
    // On a slow machine, the session would expire meanwhile.
    await link.dispatcher.heartbeat({ sessionId })
    await link.dispatcher.updateTaskStatus({ sessionId, updates })
  }
  expect(bytesOf(manager.data) - before).toBeLessThan(100_000)
  expect(await manager.call<readonly TaskAnswer[]>('task/ls')).toMatchObject([{ id: task.id, state: 'running' }])
  await manager.call('node/rm', { node: worker.nodeId })
  expect(await manager.call<StatusAnswer>('status')).toMatchObject({ state: 'ready' })
})

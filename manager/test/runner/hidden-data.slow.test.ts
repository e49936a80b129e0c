import { chownSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { isRoot } from '../../../test/packages/secrets/node/tmpfs-root.ts'
import type { TaskAnswer } from '../../packages/contract/src/answers/tasks.ts'
import { NOBODY, noOrdinaryUser, Sandbox } from '../cluster/support/cluster-processes.ts'

const missing = isRoot ? noOrdinaryUser() : null

it.skipIf(missing !== null)(
  `a task does not see the key of an ordinary user’s worker${missing === null ? '' : ` (skipped: ${missing})`}`,
  async (context) => {
    await using sandbox = new Sandbox()
    const manager = await sandbox.manager()
    const [data, reports, token] = ['worker', 'reports', 'token'].map((name) => sandbox.path(name)) as [
      string,
      string,
      string,
    ]
    for (const directory of [data, reports]) mkdirSync(directory, { mode: 0o700 })
    writeFileSync(token, manager.workerToken, { mode: 0o600 })
    if (isRoot) for (const path of [data, reports, token]) chownSync(path, NOBODY, NOBODY)
    const words = ['worker', '--data', data, '--join', manager.address, '--token-file', token, '--share', reports]
    const worker = sandbox.start(words, { asNobody: isRoot, cwd: '/' })
    const { nodeId } = await worker.wait('joined')
    await worker.wait('session')
    const report = join(reports, 'report')
    const script = 'cat "$1"/* >"$2" 2>/dev/null; ls -A "$1" >>"$2"; id -u >>"$2"'
    const command = ['sh', '-c', script, 'sh', data, report]
    const { id } = await manager.call<TaskAnswer>('task/run', { node: nodeId, secrets: [], command })
    const { isolation } = await worker.wait('task-started', ({ taskId }) => taskId === id)
    context.skip(isolation !== 'namespace', 'this machine allows an ordinary user no namespaces')
    await worker.wait('task-ended', ({ taskId }) => taskId === id)
    expect(readFileSync(join(data, 'node.key'), 'utf8')).not.toBe('')
    expect(readFileSync(report, 'utf8')).toBe(`${isRoot ? NOBODY : process.geteuid?.()}\n`)
  },
)

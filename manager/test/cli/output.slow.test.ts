import { execFileSync, spawn } from 'node:child_process'
import { closeSync, constants, openSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join, resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { until } from '../../../test/support/until.ts'
import type { StatusAnswer } from '../../packages/contract/src/answers/health.ts'
import type { NodeAnswer } from '../../packages/contract/src/answers/nodes.ts'
import type { TaskAnswer } from '../../packages/contract/src/answers/tasks.ts'
import { operatorSocketPath } from '../../packages/contract/src/system/socket-paths.ts'
import { callManager } from '../../packages/operator/src/client.ts'
import { run, Sandbox } from '../cluster/support/cluster-processes.ts'
import { answerOf, type Outcome } from '../cluster/support/operator-command.ts'

const COMMAND = resolve(import.meta.dirname, '../../packages/cluster/src/leastwise.js')
const FULL = '/dev/full'

/** Runs the command with a standard output that takes nothing. */
function unheard(sandbox: Sandbox, args: readonly string[]) {
  const [full, errors] = [openSync(FULL, 'w'), sandbox.path(`errors-${args[0] ?? ''}`)]
  writeFileSync(errors, '')
  const file = openSync(errors, 'a')
  const child = spawn(process.execPath, [COMMAND, ...args], { stdio: ['ignore', full, file] })
  closeSync(full)
  closeSync(file)
  const ended = new Promise<Outcome>((done) => {
    child.on('close', (code, signal) => {
      done({ code, signal, stdout: '', stderr: readFileSync(errors, 'utf8') })
    })
  })
  sandbox.atEnd(() => child.kill('SIGKILL'))
  return { ended, child }
}

describe.concurrent('standard output redirected to a full disk', requires('Linux'), () => {
  it('"autolock on" prints the unlock key to stderr if stdout cannot be written', async () => {
    await using sandbox = new Sandbox()
    const manager = await sandbox.manager()
    const { code, stderr } = await unheard(sandbox, ['autolock', 'on', '--data', manager.data]).ended
    expect(code).toBe(1)
    expect(stderr).toContain('ANSWER_LOST')
    expect(stderr).not.toMatch(/\n\s+at /)
    const [key = ''] = /SWMKEY-1-\S{43}/.exec(stderr) ?? []
    await manager.process.kill('SIGTERM')
    const again = sandbox.start(['manager', '--data', manager.data, '--listen', '127.0.0.1:0'])
    await again.wait('locked')
    const unlocked = await run(['unlock', '--data', manager.data, '--json'], { input: key })
    expect(answerOf<StatusAnswer>(unlocked).state).toBe('ready')
  })

  it('a manager keeps working when its stdout cannot be written', async () => {
    await using sandbox = new Sandbox()
    const data = join(sandbox.directory, 'data')
    const { ended, child } = unheard(sandbox, ['manager', '--data', data, '--listen', '127.0.0.1:0'])
    await until('the manager', async () => {
      const status = await callManager<StatusAnswer>(data, { path: 'status' }).catch(() => null)
      return status?.state === 'ready'
    })
    await callManager(data, { path: 'secret/create', query: { name: 'db', labels: '{}' }, body: Buffer.from('x') })
    child.kill('SIGTERM')
    expect(await ended).toMatchObject({ code: 0, stderr: '' })
  })
})

describe('a manager that stops', () => {
  it('the CLI reports ANSWER_LOST if the manager stops before it answers', async () => {
    await using sandbox = new Sandbox()
    const server = createServer((socket) => {
      socket.once('data', () => socket.destroy())
    }).listen(operatorSocketPath(sandbox.directory))
    const asked = callManager(sandbox.directory, { path: 'secret/rm', body: { secret: 'db' } })
    await expect(asked).rejects.toThrowCode('ANSWER_LOST')
    server.close()
  })
})

describe('a data directory that is a file', () => {
  it('the CLI reports MANAGER_NOT_RUNNING if the data directory is a file', async () => {
    await using sandbox = new Sandbox()
    writeFileSync(sandbox.path('file'), '')
    await expect(callManager(sandbox.path('file'), { path: 'status' })).rejects.toThrowCode('MANAGER_NOT_RUNNING')
  })
})

it('a worker keeps running while nobody reads the output of its tasks', async () => {
  await using sandbox = new Sandbox()
  const manager = await sandbox.manager()
  const pipe = sandbox.path('pipe')
  execFileSync('mkfifo', [pipe])
  // Held open, and never read.
  const reader = openSync(pipe, constants.O_RDWR | constants.O_NONBLOCK)
  sandbox.atEnd(() => {
    closeSync(reader)
  })
  const token = sandbox.tokenFile(manager.workerToken)
  sandbox.start(['worker', '--data', sandbox.path('worker'), '--join', manager.address, '--token-file', token], {
    through: ['/bin/sh', '-c', `exec "$@" >${pipe} 2>&1`, 'sh'],
  })
  const nodeId = await until('the worker', async () => {
    const nodes = await manager.call<readonly NodeAnswer[]>('node/ls')
    return nodes.find(({ role }) => role === 'worker')?.id ?? null
  })
  const run = async (...command: readonly string[]): Promise<string> =>
    answerOf<TaskAnswer>(await manager.operate(['task', 'run', '--node', nodeId, '--', ...command])).id
  const isIn = async (id: string, state: string): Promise<boolean> =>
    (await manager.call<readonly TaskAnswer[]>('task/ls')).some((task) => task.id === id && task.state === state)
  const talkative = await run('sh', '-c', 'head -c 200000 /dev/zero; sleep 60')
  await until('it prints', async () => await isIn(talkative, 'running'))
  const quiet = await run('true')
  await until('the next task', async () => await isIn(quiet, 'complete'))
})

import { mkdtempSync, rmSync } from 'node:fs'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Manager, type Node, openManager, openNode, type TaskLine } from 'leastwise'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { requires } from '../../../../../test/support/probes.ts'
import { until } from '../../../../../test/support/until.ts'
import type { TaskAnswer, TaskDetails } from '../../../../packages/contract/src/answers/tasks.ts'
import { answerOf, operate, refusalCode, withOptions } from '../../../cluster/support/operator-command.ts'

describe('an operator', requires('tmpfs'), () => {
  let directory: string
  let manager: Manager<Record<string, never>>
  let node: Node
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'lw-'))
    manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'jobs' })
    node = await openNode({ directory: join(directory, 'node'), managers: [manager.address], token })
    await until('the node is ready', () =>
      manager.nodes.list().some(({ id, state }) => id === node.id && state === 'ready'),
    )
  })
  afterAll(async () => {
    await node.close()
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  })
  const ask = async (args: readonly string[], input = '') =>
    await operate(withOptions(args, '--data', join(directory, 'manager')), input)
  const askForData = async (args: readonly string[], input = '') => await ask(withOptions(args, '--json'), input)
  const run = async (script: string, ...options: readonly string[]): Promise<string> => {
    const task = ['task', 'run', '--zone', 'jobs', ...options, '--', '/bin/sh', '-c', script]
    return answerOf<TaskAnswer>(await askForData(task)).id
  }

  it('"task logs" prints a task\'s stdout to stdout and the task\'s stderr to stderr, with control codes escaped', async () => {
    const id = await run('printf "a\\tb\\n\\033[31mred\\n"; echo wrong >&2; printf end')
    await manager.tasks.ended(id)
    const { code, stdout, stderr } = await ask(['task', 'logs', id])
    expect(code).toBe(0)
    expect(stdout).toBe('a\tb\n\\u001b[31mred\nend')
    expect(stderr).toBe('wrong\n')
    const data = answerOf(await askForData(['task', 'logs', id]), (text) => text).trimEnd()
    const lines = data.split('\n').map((line) => JSON.parse(line) as TaskLine)
    expect(lines.filter(({ stream }) => stream === 'stdout').map(({ text }) => text)).toEqual([
      'a\tb\n',
      '\u001B[31mred\n',
      'end',
    ])
  })

  it('"task run --secret-signal" accepts only a signal that a program can handle', async () => {
    const id = await run('true', '--secret-signal', 'HUP')
    expect(answerOf<TaskDetails>(await askForData(['task', 'inspect', id])).secretSignal).toBe('SIGHUP')
    const refused = await askForData(['task', 'run', '--zone', 'jobs', '--secret-signal', 'KILL', '--', 'true'])
    expect(refusalCode(refused)).toBe('TASK_INVALID')
    const handled = { nodeId: node.id, spec: {}, secretSignal: 'HUP' }
    await expect(manager.tasks.create(handled)).rejects.toMatchObject({ code: 'TASK_INVALID' })
  })

  it('"task run" stops the program after --timeout, and returns the existing task if the same --key is used again', async () => {
    const options = ['--timeout', '1s', '--key', 'nightly']
    const id = await run('sleep 600', ...options)
    const again = await ask(['task', 'run', '--zone', 'jobs', '--wait', ...options, '--', '/bin/sh', '-c', 'sleep 600'])
    expect(again.code).not.toBe(0)
    expect(again.stderr).toMatch(new RegExp(`the task ${id} ended as failed: .* after its time limit of 1s`))
    expect((await ask(['task', 'inspect', id])).stdout).toContain('TIMEOUT  1s\nKEY      nightly\n')
    expect(refusalCode(await askForData(['task', 'run', ...options, '--', 'true']))).toBe('TASK_KEY_IN_USE')
  })

  it('"task run --handler" runs a named handler on a node, but a drained node gets no task until "node undrain"', async () => {
    const human = async (...args: readonly string[]) =>
      (await operate([...args, '--data', join(directory, 'manager')])).stdout
    node.run<{ readonly code: number }>('exit', ({ spec }) => ({ exitCode: spec.code }))
    await until('the function', () => manager.nodes.inspect(node.id).runs?.handlers.length === 1)
    const task = ['task', 'run', '--handler', 'exit', '--wait', '--spec']
    expect((await ask([...task, '{"code":7}'])).code).toBe(7)
    expect(refusalCode(await askForData([...task, '{']))).toBe('USAGE')
    expect(await human('node', 'drain', node.id.slice(0, 8))).toBe(`${node.id}\n`)
    try {
      expect(await human('node', 'ls')).toContain('ready,drained')
      expect(await human('node', 'inspect', node.id)).toContain('RUNS     programs, function exit')
      expect(refusalCode(await askForData(['task', 'run', '--', 'true']))).toBe('NO_NODE_READY')
    } finally {
      await human('node', 'undrain', node.id)
    }
    expect(await human('node', 'ls')).not.toContain('drained')
  })

  it('labels are given, shown, filtered and required with the command', async () => {
    const human = async (...args: readonly string[]) =>
      (await operate([...args, '--data', join(directory, 'manager')])).stdout
    const flags = ['--label', 'b=2', '--label', 'a=1', '--data', join(directory, 'manager')]
    expect((await operate(['token', 'create', 'worker', ...flags])).stderr).toContain('labels a=1,b=2')
    expect(await human('token', 'ls')).toMatch(/LABELS\n[^]*a=1,b=2/)
    const task = ['task', 'run', '--node-label', 'disk=ssd', '--', 'true']
    expect(refusalCode(await askForData(task))).toBe('NO_NODE_READY')
    expect(await human('node', 'label', node.id.slice(0, 8), '--set', 'disk=ssd')).toBe(`${node.id}  disk=ssd\n`)
    expect(await human('node', 'ls', '--filter', 'label=disk=ssd')).toMatch(
      new RegExp(`LABELS\\n${node.id}.*disk=ssd\\n$`),
    )
    expect((await ask(task)).code).toBe(0)
    await ask(['service', 'create', '--name', 'db', '--replicas', '0', '--node-label', 'disk=ssd', '--', 'true'])
    await human('service', 'update', 'db', '--lost-after', '1m')
    expect(await human('service', 'inspect', 'db')).toMatch(/LABELS +disk=ssd/)
    await human('service', 'rm', 'db')
    expect(await human('node', 'label', node.id, '--remove', 'disk')).toBe(`${node.id}  -\n`)
  })

  it('"task logs --follow" prints output until the task ends, and fails for an unknown task', async () => {
    const id = await run('for n in 1 2 3; do echo $n; sleep 0.1; done')
    expect(answerOf(await ask(['task', 'logs', id, '--follow']), (text) => text)).toBe('1\n2\n3\n')
    expect(refusalCode(await askForData(['task', 'logs', 'unknown']))).toBe('NOT_FOUND')
  })

  it('"task inspect" shows the details of a task, including why the task failed or was refused', async () => {
    const failed = await run('exit 7')
    await manager.tasks.ended(failed)
    const details = answerOf<TaskDetails>(await askForData(['task', 'inspect', failed.slice(0, 8)]))
    expect(details).toMatchObject({
      ...{ id: failed, nodeId: node.id, zone: 'jobs', state: 'failed', exitCode: 7, message: 'exit code 7' },
      command: ['/bin/sh', '-c', 'exit 7'],
    })
    expect(details.createdAt).toBeLessThanOrEqual(details.startedAt ?? 0)
    expect(details.startedAt).toBeLessThanOrEqual(details.endedAt ?? 0)
    const shown = answerOf(
      await operate(['task', 'inspect', failed, '--data', join(directory, 'manager')]),
      (text) => text,
    )
    expect(shown).toMatch(/^EXIT +7\nMESSAGE +exit code 7\n/m)
    expect(shown).toMatch(/^ENDED +\d{4}-\d\d-\d\d \d\d:\d\d$/m)
    expect(shown).toContain(`leastwise task logs ${failed}\n`)
    const refused = await manager.tasks.create({ nodeId: node.id, command: ['/usr/bin/no-such-program'] })
    expect((await manager.tasks.ended(refused.id)).state).toMatch(/^(failed|rejected)$/)
    expect(answerOf<TaskDetails>(await askForData(['task', 'inspect', refused.id])).message).not.toBe('')
    const reasonOf = async (id: string): Promise<string | undefined> =>
      /^MESSAGE +(.*)$/m.exec((await ask(['task', 'inspect', id])).stdout)?.[1]
    expect(await reasonOf(refused.id)).toMatch(/not found/)
    const killed = await run('kill -9 $$')
    await manager.tasks.ended(killed)
    expect(await reasonOf(killed)).toMatch(/SIGKILL/)
    for (const id of ['unknown', failed.slice(0, 3)])
      expect(refusalCode(await askForData(['task', 'inspect', id]))).toBe('NOT_FOUND')
  })

  it('"task ls" and "task inspect" show a task\'s host, the task\'s service, and why the task is in its current state', async () => {
    const id = await run('exit 3', '--service', 'shop')
    await manager.tasks.ended(id)
    const shown = async (...args: readonly string[]): Promise<string> =>
      (await operate([...args, '--data', join(directory, 'manager')])).stdout
    const [, row = ''] = (await shown('task', 'ls', '--filter', `id=${id}`)).split('\n')
    expect(row).toMatch(
      new RegExp(`^${id} +${node.id.slice(0, 8)} +failed +3 +${hostname().slice(0, 8)}\\S* +shop .* exit code 3$`),
    )
    expect(await shown('task', 'inspect', id)).toContain(`\nHOST     ${hostname()}\nSERVICE  shop\n`)
    expect(manager.tasks.list({ id })).toMatchObject([{ host: hostname(), service: 'shop' }])
  })

  it('"leastwise events" reports the end of a task', async () => {
    const { id } = await manager.tasks.ended(await run('true'))
    const { stdout } = await operate(['events', '--data', join(directory, 'manager')])
    expect(stdout).toMatch(new RegExp(`task-ended +taskId=${id} nodeId=${node.id} state=complete exitCode=0\\n`))
  })

  it('the --zone flag sets the zone in which a secret may be used or a task runs', async () => {
    answerOf(await askForData(['secret', 'create', 'inner', '--zone', 'other'], 'value'))
    answerOf(await askForData(['secret', 'create', 'own', '--zone', 'jobs'], 'value'))
    const id = await run('wc -c <"$LEASTWISE_SECRETS_DIR/own"', '--secret', 'source=own')
    expect(await manager.tasks.ended(id)).toMatchObject({ nodeId: node.id, state: 'complete' })
    const task = ['task', 'run', '--zone', 'jobs', '--secret', 'source=inner', '--', 'true']
    expect(refusalCode(await askForData(task))).toBe('SECRET_WRONG_ZONE')
    expect(refusalCode(await askForData(['task', 'run', '--zone', 'other', '--', 'true']))).toBe('NO_NODE_READY')
    expect(refusalCode(await askForData(['task', 'run', '--zone', 'jobs', '--node', node.id, '--', 'true']))).toBe(
      'USAGE',
    )
    expect(answerOf(await ask(['secret', 'ls', '--filter', 'zone=other']), (text) => text)).toMatch(/inner .* other\n$/)
  })
})

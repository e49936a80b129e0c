import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { createNotifier } from '@leastwise/base'
import { type Manager, type Node, openManager } from 'leastwise'
import { type LogBroker, SwarmError } from 'leastwise/swarm'
import { type LinkOptions, type ManagerLink, openManagerLink } from 'leastwise/swarm/node'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { requires } from '../../../../../test/support/probes.ts'
import { tempDir } from '../../../../../test/support/temp-dir.ts'
import { until } from '../../../../../test/support/until.ts'
import { runCommandLine } from '../../../../packages/cli/src/command-line.ts'
import { describeTaskState } from '../../../../packages/cli/src/output/task-in-words.ts'
import type { TaskWithNodeState } from '../../../../packages/contract/src/answers/tasks.ts'
import { toTaskAnswer } from '../../../../packages/manager/src/operations/tasks/task-answer.ts'
import { serveOperatorSocket } from '../../../../packages/manager/src/server/operators/operator-server.ts'
import { emptyCluster } from '../../../../packages/manager/src/state/cluster-decider.ts'
import { createStateFollowFunction } from '../../../../packages/manager/src/state/log/follow.ts'
import { tasksStatePart } from '../../../../packages/manager/src/state/parts/tasks/task-list.ts'
import { readTaskLines } from '../../../../packages/manager/src/tasks/task-lines.ts'
import { followTaskUntilEnd } from '../../../../packages/manager/src/tasks/task-to-its-end.ts'
import { openNodeWithDependencies } from '../../../../packages/runner/src/open-node.ts'
import { type Outcome, operate, withOptions } from '../../../cluster/support/operator-command.ts'

describe('task run --wait', requires('tmpfs'), () => {
  let directory: string
  let manager: Manager
  let node: Node
  const isNode = (id: string, state: string): boolean =>
    manager.nodes.list().some((each) => each.id === id && each.state === state)
  const opened = async (name: string, token?: string, link: LinkOptions = {}): Promise<Node> => {
    const joining = token === undefined ? {} : { token }
    const one = await openNodeWithDependencies(
      { directory: join(directory, name), managers: [manager.address], ...joining },
      link,
    )
    await until('the node is ready', () => isNode(one.id, 'ready'))
    return one
  }
  const joined = async (name: string, link?: LinkOptions): Promise<Node> =>
    await opened(name, (await manager.tokens.create({ role: 'worker' })).token, link)
  /** A node, and what cuts it off for good. */
  const joinedUntilCut = async (name: string): Promise<{ readonly other: Node; readonly cut: () => void }> => {
    const links = new Set<ManagerLink>()
    let isCut = false
    const other = await joined(name, {
      openLink: (...to) => {
        if (isCut) throw new SwarmError('MANAGER_UNREACHABLE', 'the line is cut')
        const link = openManagerLink(...to)
        links.add(link)
        return link
      },
    })
    return {
      other,
      cut: () => {
        isCut = true
        for (const link of links) link[Symbol.dispose]()
      },
    }
  }
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'lw-'))
    manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
    node = await joined('node')
  })
  afterAll(async () => {
    await node.close()
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  })
  const ask = async (args: readonly string[]): Promise<Outcome> =>
    await operate(withOptions(args, '--data', join(directory, 'manager')))
  const wait = async (id: string, script: string, ...options: readonly string[]): Promise<Outcome> =>
    await ask(['task', 'run', '--wait', '--node', id, ...options, '--', '/bin/sh', '-c', script])
  /** Like `wait`, and shows what the command has printed so far. */
  const startWaiting = (id: string, script: string, ...options: readonly string[]) => {
    const printed = { stdout: '', stderr: '' }
    const recorder = (name: keyof typeof printed): PassThrough =>
      new PassThrough({ encoding: 'utf8' }).on('data', (text: string) => {
        printed[name] += text
      })
    const words = ['task', 'run', '--wait', '--node', id, '--data', join(directory, 'manager'), ...options]
    const ended = runCommandLine([...words, '--', '/bin/sh', '-c', script], {
      ...{ stdin: new PassThrough(), stdout: recorder('stdout'), stderr: recorder('stderr') },
    })
    return { printed, ended }
  }
  /** The task that a test has just asked for, once the manager has it. */
  const taskOf = async (script: string): Promise<string> =>
    await until('the task', () => manager.tasks.list().find(({ command }) => command[2] === script)?.id ?? null)

  it('"task run --wait" forwards the task\'s stdout and stderr, and exits with the task\'s exit code', async () => {
    await manager.secrets.create({ name: 'db-password', value: 'correct horse' })
    const script = 'echo one; echo two >&2; wc -c <"$LEASTWISE_SECRETS_DIR/db-password"; printf end; exit 7'
    const { code, stdout, stderr } = await wait(node.id, script, '--secret', 'db-password')
    expect({ code, stdout, stderr }).toEqual({ code: 7, stdout: 'one\n13\nend', stderr: 'two\n' })
    expect(await wait(node.id, 'true')).toMatchObject({ code: 0, stdout: '', stderr: '' })
  })

  it('"task run --wait" does not alter an output line, however long the line is', async () => {
    const { code, stdout } = await wait(node.id, "head -c 40000 /dev/zero | tr '\\0' x")
    expect(code).toBe(0)
    expect(stdout).toBe('x'.repeat(40_000))
  })

  it('if the task is removed, "task run --wait" prints the reason and exits with code 1', async () => {
    const removed = wait(node.id, 'exec sleep 61')
    const id = await taskOf('exec sleep 61')
    await until('it runs', () => manager.tasks.list().some((task) => task.id === id && task.state === 'running'))
    await manager.tasks.remove(id)
    expect(await removed).toMatchObject({
      code: 1,
      stderr: `leastwise: NOT_FOUND: the task ${id} was removed before it had ended\n`,
    })
  })

  it('"task run --wait" reports a disconnected node, and prints the task\'s result after the node reconnects', async () => {
    const other = await joined('away')
    await other.close()
    await until('the node is away', () => !isNode(other.id, 'ready'))
    const asked = ['task', 'run', '--node', other.id, '--', 'true']
    const isAway = (id: string): string =>
      `leastwise: the task ${id} waits for its node, which is disconnected; it runs once the node is back. To give it up: leastwise task rm ${id}\n`
    const { code, stdout, stderr } = await ask(asked)
    expect(stdout).toMatch(/^\w+ {2}on \w+\n$/)
    const [first = ''] = stdout.split(' ')
    expect({ code, stderr }).toEqual({ code: 0, stderr: isAway(first) })
    expect((await ask(['task', 'inspect', first])).stdout).toMatch(
      /^MESSAGE +waits for its node, which is disconnected/m,
    )
    await manager.secrets.create({ name: 'gate', value: 'gate-is-shut' })
    const script = 'echo back; until grep -q open "$LEASTWISE_SECRETS_DIR/gate"; do sleep 0.05; done; exit 3'
    const { printed, ended } = startWaiting(other.id, script, '--secret', 'gate')
    const second = await taskOf(script)
    await until('the report of the absence', () => printed.stderr !== '')
    await using _again = await opened('away')
    await until('the report of the return', () => printed.stderr.includes('leastwise: the node is back'))
    await manager.secrets.update('gate', 'gate-is-open')
    expect(await ended).toBe(3)
    expect(printed).toEqual({ stdout: 'back\n', stderr: `${isAway(second)}leastwise: the node is back\n` })
  })

  it('if the node is marked as lost while the task runs, "task run --wait" reports the loss and keeps waiting for the result', async () => {
    const { other, cut } = await joinedUntilCut('lost')
    const script = 'echo begun; exec sleep 62'
    const { printed, ended } = startWaiting(other.id, script)
    await until('it prints', () => printed.stdout === 'begun\n')
    cut()
    const isAway = 'has begun, and its node is disconnected now; how it ends is known once the node is back'
    await until('the operator is told', () => printed.stderr.includes(isAway))
    await other.close()
    await using _again = await opened('lost')
    expect(await ended).toBeGreaterThan(0)
    expect(printed.stdout).toBe('begun\n')
    const { id, state, message } = manager.tasks.list().find(({ command }) => command[2] === script) ?? {}
    expect(state).toBe('failed')
    expect(printed.stderr).toContain(`leastwise: the task ${id} ended as failed: ${message}`)
  })

  it('if the task\'s node is marked as lost and then removed, "task run --wait" prints the reason and exits with code 1', async () => {
    const { other, cut } = await joinedUntilCut('gone')
    const script = 'sleep 63'
    const waiting = wait(other.id, script)
    const id = await taskOf(script)
    await until('it runs', () => manager.tasks.list().some((task) => task.id === id && task.state === 'running'))
    cut()
    await other.close()
    await manager.nodes.evict(other.id)
    const { code, stderr } = await waiting
    expect(code).toBe(1)
    expect(stderr).toContain(`NOT_FOUND: the task ${id} was removed before it had ended`)
  })
})

it('"task run --wait" reports a node that disconnects before accepting the task', async () => {
  const run = { type: 'run', id: 't1', nodeId: 'n1', command: ['true'], secrets: [], now: 1 } as const
  const tasks = tasksStatePart.decide(tasksStatePart.initial, run).reduce(tasksStatePart.evolve, tasksStatePart.initial)
  const state = { ...emptyCluster, tasks }
  let isAway = false
  const over = new AbortController()
  const parts = followTaskUntilEnd(
    {
      store: {
        state: () => state,
        follow: createStateFollowFunction(() => state, createNotifier()),
      },
      ...{ logs: { read: vi.fn<LogBroker['read']>() }, now: () => 3 },
      answerOf: (task) => ({ ...toTaskAnswer(task), ...(isAway ? { nodeState: 'down' } : {}) }),
    },
    't1',
    over.signal,
  )
  const told = async (): Promise<unknown> => (await parts.next()).value
  expect(await told()).toMatchObject({ hasEnded: false, task: { id: 't1' } })
  isAway = true
  expect(await told()).toMatchObject({ hasEnded: false, task: { nodeState: 'down' } })
  isAway = false
  expect(await told()).toMatchObject({ hasEnded: false, isBack: true })
  over.abort()
  await expect(parts.next()).rejects.toThrow()
})

it('reasonFor returns a description for each reason why a task waits or ends', () => {
  const reasonOf = (task: Partial<TaskWithNodeState>): string =>
    describeTaskState({
      ...{ id: 't1', nodeId: 'n1', command: ['x'], secrets: [], state: 'assigned', exitCode: null, message: '' },
      ...{ createdAt: 1, ...task },
    })
  expect(reasonOf({})).toBe('waits for its node to take it')
  expect(reasonOf({ nodeState: 'unknown' })).toMatch(/^waits for its node, which is not connected; it runs once/)
  expect(reasonOf({ nodeState: 'duplicated' })).toMatch(/^waits for an operator, because two machines use its node/)
  expect(reasonOf({ state: 'running', nodeState: 'down' })).toMatch(/^has begun, and its node is down now/)
  expect(reasonOf({ state: 'running', message: 'running' })).toBe('runs')
  expect(reasonOf({ state: 'complete', exitCode: 0 })).toBe('has done its work')
  expect(reasonOf({ state: 'complete', exitCode: 0, message: '5 rows' })).toBe('5 rows')
  expect(reasonOf({ state: 'rejected', message: 'DISK_FULL: make room' })).toBe('DISK_FULL: make room')
  for (const [exitCode, meaning] of [
    [3, 'exit code 3'],
    [126, 'exit code 126 (the command cannot be executed)'],
    [127, 'exit code 127 (the command was not found)'],
    [137, 'exit code 137 (killed by SIGKILL, perhaps because memory ran out)'],
    [143, 'exit code 143 (killed by SIGTERM)'],
  ] as const)
    expect(reasonOf({ state: 'failed', exitCode, message: `exit code ${exitCode}` })).toBe(meaning)
})

it.each([
  ['an engine that never closes the stream', 1],
  ['a node that sends nothing for some seconds', 0],
])(
  "a stream that follows a task's output yields all lines and then ends, even with %s",
  async (_node, followedLines) => {
    const task = { id: 't1', nodeId: 'n1' }
    const tasks = [
      { type: 'run', ...task, command: ['true'], secrets: [], now: 1 } as const,
      { type: 'report', ...task, state: 'complete', exitCode: 0, message: '', now: 2 } as const,
    ].reduce(
      (list, command) => tasksStatePart.decide(list, command).reduce(tasksStatePart.evolve, list),
      tasksStatePart.initial,
    )
    const state = { ...emptyCluster, tasks }
    const store = {
      state: () => state,
      follow: createStateFollowFunction(() => state, createNotifier()),
    }
    const read: LogBroker['read'] = async function* (_task, { follow = false, since = 0, signal }) {
      if (since <= 1 && (!follow || followedLines > 0))
        yield { taskId: 't1', stream: 'stdout', at: 1, data: Buffer.from('hello\n') }
      if (!follow) return
      await once(signal, 'abort')
      signal.throwIfAborted()
    }
    const { signal } = new AbortController()
    const lines: string[] = []
    for await (const { text } of readTaskLines({ store, logs: { read } }, 't1', { follow: true, signal }))
      lines.push(text)
    expect(lines).toEqual(['hello\n'])
    const parts: unknown[] = []
    for await (const part of followTaskUntilEnd(
      { store, logs: { read }, now: () => 3, answerOf: toTaskAnswer },
      't1',
      signal,
    ))
      parts.push(part)
    expect(parts).toMatchObject([{ text: 'hello\n' }, { hasEnded: true }])
  },
)

it('if the worker refuses the task, "task run --wait" prints the reason and exits with code 1', async () => {
  const task = { id: 't1', nodeId: 'n1' }
  let tasks = tasksStatePart.initial
  for (const command of [
    { type: 'run', ...task, command: ['true'], secrets: [], now: 1 },
    { type: 'report', ...task, state: 'rejected', exitCode: null, message: 'DISK_FULL: make room', now: 2 },
  ] as const)
    for (const event of tasksStatePart.decide(tasks, command)) tasks = tasksStatePart.evolve(tasks, event)
  const state = { ...emptyCluster, tasks }
  const read = vi.fn<LogBroker['read']>()
  const options = {
    store: {
      state: () => state,
      follow: createStateFollowFunction(() => state, createNotifier()),
    },
    ...{ logs: { read }, now: () => 3, answerOf: toTaskAnswer },
  }
  const data = tempDir()
  const server = await serveOperatorSocket(
    data,
    () => () => (signal: AbortSignal) => followTaskUntilEnd(options, 't1', signal),
  )
  onTestFinished(() => {
    server.close()
  })
  const outcome = await operate(['task', 'run', '--wait', '--node', 'n1', '--data', data, '--', 'true'])
  expect(outcome).toMatchObject({
    ...{ code: 1, stdout: '' },
    stderr: 'leastwise: the task t1 ended as rejected: DISK_FULL: make room\n',
  })
  expect(read).not.toHaveBeenCalled()
})

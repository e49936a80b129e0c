import { spawn } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { stripVTControlCharacters } from 'node:util'
import { openManager } from 'leastwise'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { OPERATOR_COMMANDS } from '../../packages/cli/src/commands/commands.ts'
import { formatEventLine } from '../../packages/cli/src/output/event-lines.ts'
import type { NewTokenAnswer } from '../../packages/contract/src/answers/tokens.ts'
import { ClusterError } from '../../packages/contract/src/errors.ts'
import { serveOperatorSocket } from '../../packages/manager/src/server/operators/operator-server.ts'
import { answerOf, type Outcome, operate } from '../cluster/support/operator-command.ts'

const HOUR_MS = 3_600_000

const leastwise = async (...args: readonly string[]): Promise<Outcome> => await operate(args)
const shown = async (...args: readonly string[]): Promise<string> => answerOf(await leastwise(...args), (text) => text)

beforeEach(() => {
  vi.stubEnv('LEASTWISE_DATA', undefined)
})
afterEach(() => {
  vi.unstubAllEnvs()
})

describe('the help of leastwise', () => {
  it('shows the first steps when no subcommand is given', async () => {
    const text = await shown()
    expect(text.split('\n').length).toBeLessThan(15)
    for (const step of ['manager --data', 'token create worker', 'task run --', 'task logs', 'help'])
      expect(text).toContain(`leastwise ${step}`)
  })

  it('fits on a screen of 80 by 24 with the prompt, and names the first word of every subcommand', async () => {
    const text = await shown('help')
    expect(text.split('\n').length).toBeLessThanOrEqual(24)
    for (const line of text.split('\n')) expect(line.length).toBeLessThanOrEqual(80)
    for (const { name } of JSON.parse(await shown('help', '--json')) as { name: string }[])
      expect(text).toMatch(new RegExp(`(^ |,) ${name.split(' ')[0]}(  |,|$)`, 'm'))
    expect(text.indexOf('status')).toBeLessThan(text.indexOf('trust'))
  })

  it('lists every subcommand with --all, in lines of at most 100 characters', async () => {
    const text = await shown('help', '--all')
    const names = ['manager', 'worker', 'restore', 'operator request']
    for (const name of [...names, ...OPERATOR_COMMANDS.map((command) => command.name)])
      expect(text).toMatch(new RegExp(`^  ${name}  `, 'm'))
    for (const line of text.split('\n')) expect(line.length).toBeLessThanOrEqual(100)
  })

  it('help, --help and -h print a short description of one subcommand', async () => {
    const text = await shown('help', 'token', 'create')
    expect(text).toMatch(/^usage: leastwise token create worker\|manager /)
    expect(text.trimEnd().split('\n')).toHaveLength(9)
    for (const words of [['--help'], ['-h'], ['worker', '--ttl', '1h', '--help']])
      expect(await shown('token', 'create', ...words)).toBe(text)
  })

  it('"help token" lists the subcommands of token', async () => {
    expect((await shown('help', 'token')).trimEnd().split('\n')).toHaveLength(4)
  })

  it('the help for the manager, worker and restore subcommands lists exactly the options that each subcommand accepts', async () => {
    const [{ managerOptions }, { workerOptions }, { restoreOptions }] = await Promise.all([
      import('../../packages/cli/src/processes/run-manager.ts'),
      import('../../packages/cli/src/processes/run-worker.ts'),
      import('../../packages/cli/src/processes/run-restore.ts'),
    ])
    const all = { manager: managerOptions, worker: workerOptions, restore: restoreOptions }
    for (const [name, options] of Object.entries(all)) {
      // An option of several forms has a line for each.
      const explained = new Set(
        Array.from((await shown(name, '--help')).matchAll(/^ {2}--([a-z-]+)/gm), ([, option]) => option),
      )
      expect([...explained].sort(), name).toEqual(Object.keys(options).sort())
    }
  })

  it('refuses an unknown subcommand, and suggests the most similar one', async () => {
    for (const [words, message] of [
      [['bogus'], 'there is no command "bogus"; see leastwise help'],
      [['help', 'bogus'], 'there is no command "bogus"; see leastwise help'],
      [['statsu'], 'there is no command "statsu"; did you mean "status"?'],
      [['tasks', 'run', '--node', 'x'], 'there is no command "tasks run"; did you mean "task run"?'],
      [['token', 'bogus'], 'there is no command "token bogus"; see leastwise help token'],
      [['token', 'bogus', '--help'], 'there is no command "token bogus"; see leastwise help token'],
      [['token'], 'the command token needs a second word; see leastwise help token'],
      [['SWMTKN-1-abc'], 'there is no such command; see leastwise help'],
    ] as const)
      expect(await leastwise(...words)).toMatchObject({ code: 2, stderr: `leastwise: USAGE: ${message}\n` })
  })

  it('the error for a wrong option points to the help of the subcommand', async () => {
    const { code, stderr } = await leastwise('task', 'run', '--nod', 'x', '--', 'true')
    expect(code).toBe(2)
    expect(stderr).toContain('the option --nod is unknown here; did you mean --node?\n')
    const usage = async (...words: readonly string[]): Promise<string> => {
      const outcome = await leastwise(...words)
      expect(outcome.code).toBe(2)
      return outcome.stderr
    }
    expect(await usage('secret', 'ls', '--fliter', 'name=x')).toContain('did you mean --filter?')
    expect(await usage('status', '--bogus')).toContain('the option --bogus is unknown here; see leastwise help status')
    expect(await usage('token', 'create', 'worker', '--ttl')).toContain('the option --ttl needs a value')
    expect(await usage('task', 'run', '--node', 'x', 'echo', 'hi')).toContain('put the command after --')
  })

  it('the help of an operator subcommand describes either all options of that subcommand or none', async () => {
    const [{ formatHelp }, { OPERATOR_COMMANDS }] = await Promise.all([
      import('../../packages/cli/src/help/help-on.ts'),
      import('../../packages/cli/src/commands/commands.ts'),
    ])
    const explained = OPERATOR_COMMANDS.flatMap(({ name, options }) => {
      const shown = Array.from(formatHelp(name.split(' ')).matchAll(/^ {2}--([a-z-]+)/gm), ([, option]) => option)
      if (shown.length > 0) expect([...new Set(shown)].sort(), name).toEqual(Object.keys(options).sort())
      return shown.length > 0 ? [name] : []
    })
    expect(explained).toContain('task run')
  })

  it('"version" and --version print the version', async () => {
    const { version } = createRequire(import.meta.url)('../../../package.json') as { readonly version: string }
    for (const word of ['version', '--version']) expect(await shown(word)).toBe(`${version}\n`)
  })

  it("the help names a task's working directory, and explains how to share files with a task", async () => {
    const text = await shown('help', 'task', 'run')
    for (const fact of ['starts in /', '--share DIR', '--wait']) expect(text).toContain(fact)
  })
})

describe('event output of the leastwise CLI', () => {
  const event = { at: 0, event: 'disconnected', nextRenewalAt: 1_803_490_791_563.868, retryInMs: 131_045.744, count: 2 }

  it('prints timestamps and durations in readable form, and other numbers unchanged', () => {
    expect(formatEventLine(event)).toBe(
      '1970-01-01T00:00:00.000Z disconnected         nextRenewalAt=2027-02-24T17:39:52Z retryIn=2m 11s count=2',
    )
  })
})

describe('command-line arguments', () => {
  it('an option that comes before the subcommand still applies to the subcommand', async () => {
    const directory = join(tempDir(), 'manager')
    await using _manager = await openManager({ directory, listen: '127.0.0.1:0' })
    const usual = await shown('token', 'ls', '--data', directory, '--json')
    expect(await shown('--data', directory, 'token', 'ls', '--json')).toBe(usual)
    expect(await shown('--json', `--data=${directory}`, 'token', 'ls')).toBe(usual)
    expect((await leastwise('--data', directory, 'task', 'run', '--node', 'none', '--', 'true')).stderr).toContain(
      'NOT_FOUND: no worker has this id',
    )
    expect((await leastwise('--bogus', 'status', '--data', directory)).stderr).toContain(
      'the option --bogus is unknown',
    )
  })

  it('the error for an invalid address quotes the address, unless the text could be a secret', async () => {
    const join = async (address: string): Promise<string> =>
      (await leastwise('worker', '--data', tempDir(), '--join', address)).stderr
    expect(await join('192.0.2.1')).toMatch(
      /^leastwise: ADDRESS_INVALID: the address "192.0.2.1" is not HOST:PORT; .*\n$/,
    )
    expect(await join('SWMTKN-1-abc')).not.toContain('SWMTKN')
  })

  it('refuses a filter with an unknown state, and lists the valid states', async () => {
    const directory = join(tempDir(), 'manager')
    await using _manager = await openManager({ directory, listen: '127.0.0.1:0' })
    const list = async (what: string, filter: string): Promise<Outcome> =>
      await leastwise(what, 'ls', '--filter', filter, '--data', directory)
    expect(await list('task', 'state=done')).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(
        /the filter state takes one of these values: new, .*running, complete, .*failed/,
      ) as string,
    })
    expect((await list('node', 'state=up')).stderr).toContain(
      'the filter state takes one of these values: ready, disconnected, down',
    )
    expect((await list('node', 'role=boss')).stderr).toContain(
      'the filter role takes one of these values: manager, worker',
    )
    expect((await list('task', 'state=complete')).code).toBe(0)
  })
})

describe('the leastwise CLI with a running manager', () => {
  it('by default, a new join token is valid for one use and one hour', async () => {
    const directory = join(tempDir(), 'manager')
    await using manager = await openManager({ directory, listen: '127.0.0.1:0' })
    const make = async (...words: readonly string[]): Promise<NewTokenAnswer> =>
      answerOf<NewTokenAnswer>(await leastwise('token', ...words, '--data', directory, '--json'))
    const before = Date.now()
    for (const words of [
      ['create', 'worker'],
      ['rotate', 'manager'],
    ]) {
      const { expiresAt, maxUses, managers } = await make(...words)
      expect(maxUses).toBe(1)
      expect((expiresAt ?? Infinity) - before).toBeGreaterThanOrEqual(HOUR_MS)
      expect((expiresAt ?? Infinity) - Date.now()).toBeLessThanOrEqual(HOUR_MS)
      expect(managers).toEqual([manager.address])
    }
    expect(await make('create', 'worker', '--uses', '7', '--ttl', '2d')).toMatchObject({ maxUses: 7 })
    const unlimited = await make('create', 'worker', '--uses', 'unlimited', '--ttl', 'unlimited')
    expect(unlimited).toMatchObject({ maxUses: null, expiresAt: null })
    const { code, stdout, stderr: text } = await leastwise('token', 'create', 'worker', '--data', directory)
    expect([code, stdout]).toEqual([0, expect.stringMatching(/^SWMTKN-1-\S+\n$/)])
    expect(text).not.toContain('SWMTKN')
    expect(text).toMatch(/^\nIt lets one worker join until \d{4}-\d\d-\d\d \d\d:\d\d\./)
    expect(text).toContain(`leastwise worker --data worker --join ${manager.address} --token-file FILE`)
  })

  it('"status" prints a cluster overview with warnings first, and "status --json" prints the same data', async () => {
    const directory = join(tempDir(), 'manager')
    await using manager = await openManager({ directory, listen: '127.0.0.1:0' })
    const quiet = await shown('status', '--data', directory)
    expect(quiet).toMatch(new RegExp(`^Cluster ${manager.clusterId} is ready\\.\n\nMANAGERS .*\n${manager.id} \\*`))
    expect(quiet).toContain('There is no worker yet.')
    expect(stripVTControlCharacters(quiet)).toBe(quiet)

    await manager.secrets.create({ name: 'db-password', value: 'x' })
    expect(await shown('status', '--data', directory)).toMatch(
      /^! 1 secret without a task that uses it: db-password\n\nCluster /,
    )
    const { cluster } = answerOf<{ readonly cluster: Readonly<Record<string, unknown>> }>(
      await leastwise('status', '--data', directory, '--json'),
    )
    expect(cluster).toMatchObject({
      warnings: [{ kind: 'secrets-unused', count: 1, some: ['db-password'] }],
      managers: [{ id: manager.id, address: manager.address, state: 'ready' }],
      workers: [],
      rotation: null,
    })
  })

  it('prints a message for an empty list', async () => {
    const directory = join(tempDir(), 'manager')
    await using _manager = await openManager({ directory, listen: '127.0.0.1:0' })
    for (const [what, words] of [
      ['ca issuers', 'No manager issues'],
      ['node evictions', 'No node and no certificate is refused.'],
      ['node waiting', 'No node waits'],
      ['operator ls', 'There are no operators'],
      ['secret ls', 'leastwise secret create'],
      ['task ls', 'leastwise task run'],
      ['token ls', 'leastwise token create'],
      ['root status', 'leastwise root rotate'],
    ] as const) {
      expect(await shown(...what.split(' '), '--data', directory), what).toContain(words)
    }
    expect(await shown('task', 'ls', '--filter', 'id=x', '--data', directory)).toBe('Nothing matches the filter.\n')
  })

  it('"secret inspect" prints text with readable times, and JSON with --json', async () => {
    const directory = join(tempDir(), 'manager')
    await using manager = await openManager({ directory, listen: '127.0.0.1:0' })
    const { id } = await manager.secrets.create({ name: 'db', value: 'x', labels: { team: 'a' } })
    const inspect = ['secret', 'inspect', 'db', '--data', directory]
    expect(await shown(...inspect)).toMatch(/^LABELS +team=a\nCREATED +\d{4}-\d\d-\d\d \d\d:\d\d$/m)
    expect(answerOf(await leastwise(...inspect, '--json'))).toMatchObject({ id, labels: { team: 'a' } })
  })

  it('"autolock on" prints the unlock key if SIGINT arrives before the manager answers', async () => {
    const directory = tempDir()
    const calls = new EventEmitter()
    const server = await serveOperatorSocket(directory, () => async () => {
      calls.emit('asked')
      await new Promise(() => undefined)
    })
    onTestFinished(() => {
      server.close()
      server.closeAllConnections()
    })
    const asked = once(calls, 'asked')
    const file = join(import.meta.dirname, '../../packages/cluster/src/leastwise.js')
    const child = spawn(process.execPath, [file, 'autolock', 'on', '--data', directory])
    const said = text(child.stderr)
    const ended = once(child, 'close')
    await asked
    child.kill('SIGINT')
    expect(await ended).toEqual([null, 'SIGINT'])
    expect(await said).toMatch(/^SWMKEY-1-\S+\n\nThe manager may have taken this unlock key/)
  })

  it('a subcommand waits for a manager that is still starting', async () => {
    const directory = tempDir()
    let asked = 0
    const server = await serveOperatorSocket(directory, () => () => {
      asked += 1
      if (asked < 3) throw new ClusterError('STARTING', 'the manager is starting; try again in a moment')
      return []
    })
    onTestFinished(() => {
      server.close()
    })
    expect(await shown('token', 'ls', '--data', directory, '--json')).toBe('[]\n')
    expect(asked).toBe(3)
  })
})

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { type Outcome, operate, refusalCode } from '../cluster/support/operator-command.ts'

const MARK = 'MARKED-VALUE-OF-THE-OPERATOR'
let stdout = ''
let stderr = ''

beforeEach(() => {
  vi.stubEnv('LEASTWISE_DATA', undefined)
})
afterEach(() => {
  vi.unstubAllEnvs()
})

/** Runs a command; what it printed is in `stdout` and `stderr` until the next one. */
async function ask(...args: readonly string[]): Promise<Outcome> {
  const outcome = await operate(args)
  stdout = outcome.stdout
  stderr = outcome.stderr
  return outcome
}

/** Each operator command with the words that it needs, in the order of its usage. */
const COMMANDS: readonly (readonly [name: string, words: readonly string[]])[] = [
  ['status', []],
  ['ca info', []],
  ['autolock', ['on']],
  ['node ls', []],
  ['node renew', ['someone']],
  ['node rm', ['someone']],
  ['node promote', ['someone']],
  ['node demote', ['someone']],
  ['node evictions', []],
  ['cluster crl', []],
  ['operator ls', []],
  ['operator rm', ['someone']],
  ['secret ls', []],
  ['secret inspect', ['db']],
  ['secret rm', ['db']],
  ['task ls', []],
  ['task rm', ['t1']],
  ['token create', ['worker']],
  ['token ls', []],
  ['token rotate', ['manager']],
  ['token revoke', ['id']],
]
/** Those that read standard input first, so that only their refusals can be looked at in here. */
const READERS: readonly (readonly [name: string, words: readonly string[]])[] = [
  ['secret create', ['db']],
  ['unlock', []],
]

describe('the command line', () => {
  it.each(COMMANDS)('parses "%s" and then reports that no manager is running', async (name, words) => {
    const outcome = await ask(...name.split(' '), ...words, '--data', tempDir(), '--json')
    expect(refusalCode(outcome)).toBe('MANAGER_NOT_RUNNING')
  })

  it.each(COMMANDS)(
    'accepts the options of the command "%s" even if the options come before the command name',
    async (name, words) => {
      expect(refusalCode(await ask(...name.split(' '), '--json', '--data', tempDir(), ...words))).toBe(
        'MANAGER_NOT_RUNNING',
      )
    },
  )

  it.each([...COMMANDS, ...READERS])('refuses an extra argument for "%s"', async (name, words) => {
    const outcome = await ask(...name.split(' '), ...words, MARK, '--data', tempDir(), '--json')
    expect(refusalCode(outcome)).toBe('USAGE')
    expect(outcome.stderr).toContain(`usage: leastwise ${name}`)
    expect(outcome.stdout + outcome.stderr).not.toContain(MARK)
  })

  it.each([...COMMANDS, ...READERS].filter(([, words]) => words.length > 0))(
    'refuses a missing argument for "%s"',
    async (name, words) => {
      const outcome = await ask(...name.split(' '), ...words.slice(1), '--data', tempDir(), '--json')
      expect(refusalCode(outcome)).toBe('USAGE')
    },
  )

  it.each([...COMMANDS, ...READERS])('refuses arguments after -- for "%s"', async (name, words) => {
    expect(refusalCode(await ask(...name.split(' '), ...words, '--data', tempDir(), '--json', '--', MARK))).toBe(
      'USAGE',
    )
    expect(stdout + stderr).not.toContain(MARK)
  })

  it.each([...COMMANDS, ...READERS])('requires the data directory for "%s"', async (name, words) => {
    const outcome = await ask(...name.split(' '), ...words, '--json')
    expect(refusalCode(outcome)).toBe('USAGE')
    expect(outcome.stderr).toContain('--data DIR or in LEASTWISE_DATA')
  })

  it('reads the data directory from LEASTWISE_DATA, and treats an empty value as unset', async () => {
    vi.stubEnv('LEASTWISE_DATA', tempDir())
    expect(refusalCode(await ask('status', '--json'))).toBe('MANAGER_NOT_RUNNING')
    vi.stubEnv('LEASTWISE_DATA', '')
    expect(refusalCode(await ask('status', '--json'))).toBe('USAGE')
  })

  it('refuses a data directory if the path of the operator socket would be too long', async () => {
    expect(refusalCode(await ask('status', '--json', '--data', `/tmp/${'x'.repeat(120)}`))).toBe('SOCKET_PATH_TOO_LONG')
  })

  it.each([[['bogus']], [['secret']], [['secret', 'bogus']], [['Status']], [['token', 'create ']]])(
    'refuses the unknown command %j',
    async (words) => {
      expect((await ask(...words)).code).toBe(2)
      expect(stderr).toContain('leastwise: USAGE: ')
    },
  )
})

describe('an unknown or incomplete option', () => {
  const EVERY: readonly (readonly string[])[] = [
    ...[...COMMANDS, ...READERS].map(([name, words]) => [...name.split(' '), ...words]),
    ['task', 'run', '--node', 'x', '--', 'true'],
    ['manager', '--data', 'x', '--listen', '127.0.0.1:0'],
    ['worker', '--data', 'x', '--join', '127.0.0.1:1'],
  ]
  it.each(EVERY.map((words) => [words.slice(0, 2).join(' '), words] as const))(
    '"%s" refuses an unknown option, and does not print the option\'s value',
    async (_name, words) => {
      for (const wrong of [
        [`--bogus=${MARK}`],
        ['--bogus', MARK],
        [`-x${MARK}`],
        [`-${MARK}`],
        [`--json=${MARK}`],
        [`--no-json`],
      ]) {
        const end = words.indexOf('--')
        const full = end < 0 ? [...words, ...wrong] : [...words.slice(0, end), ...wrong, ...words.slice(end)]
        expect((await ask(...full)).code, wrong[0]).toBe(2)
        expect(stderr).toContain('leastwise: USAGE: ')
        expect(stdout + stderr, wrong[0]).not.toContain(MARK)
      }
      expect(existsSync('x')).toBe(false)
    },
  )

  it('the error names the unknown option and suggests the most similar known option', async () => {
    await ask('token', 'create', 'worker', '--tll', '1h')
    expect(stderr).toContain('the option --tll is unknown here; did you mean --ttl?')
  })

  it.each([
    ['status', '--data'],
    ['token', 'create', 'worker', '--ttl'],
    ['worker', '--token'],
    ['worker', '--token', '--data', 'x'],
    ['manager', '--listen'],
  ])('refuses an option without its value: %s %s', async (...words) => {
    expect((await ask(...words)).code).toBe(2)
    expect(stderr).toContain('needs a value')
  })
})

describe('a repeated option', () => {
  it.each([
    ['token', 'create', 'worker', '--uses', '1', '--uses', MARK],
    ['token', 'create', 'worker', '--ttl=1h', `--ttl=${MARK}`],
    ['status', '--data', 'a', '--data', MARK],
    ['status', '--json', '--json'],
    ['worker', '--data', 'x', '--join', '127.0.0.1:1', '--token', MARK, '--token', 'b'],
  ])('refuses an option that is given twice: %s %s', async (...words) => {
    expect((await ask(...words)).code).toBe(2)
    expect(stderr).toMatch(/USAGE: the option --[a-z]+ is given twice; give it once/)
    expect(stdout + stderr).not.toContain(MARK)
  })

  it('refuses two --label options with the same key', async () => {
    const words = ['secret', 'create', 'db', '--data', tempDir(), '--label', 'a=1', '--label']
    expect((await ask(...words, 'a=2')).code).toBe(2)
    expect(stderr).toContain('two labels have the same key')
  })

  it('refuses --token together with --token-file', async () => {
    const directory = join(tempDir(), 'data')
    const words = ['--data', directory, '--join', '127.0.0.1:1', '--token', MARK, '--token-file', 'x']
    expect((await ask('worker', ...words)).code).toBe(2)
    expect(stderr).toContain('not with both')
    expect(existsSync(directory)).toBe(false)
  })
})

describe('an empty argument', () => {
  it.each([
    ['node', 'rm', ''],
    ['token', 'revoke', ''],
    ['backup', ''],
    ['secret', 'rm', ''],
  ])('refuses an empty argument before contacting the manager: %s %s', async (...words) => {
    expect((await ask(...words, '--data', tempDir())).code).toBe(2)
    expect(stderr).toContain('an argument is empty; see whether a variable is not set')
  })
})

describe('an invalid option value', () => {
  it.each([
    ['token create', ['token', 'create', MARK]],
    ['token create --ttl', ['token', 'create', 'worker', '--ttl', MARK]],
    ['token create --ttl 0s', ['token', 'create', 'worker', '--ttl', '0s']],
    ['token create --uses', ['token', 'create', 'worker', '--uses', MARK]],
    ['token create --uses 0', ['token', 'create', 'worker', '--uses', '0']],
    ['token create --uses 1.5', ['token', 'create', 'worker', '--uses', '1.5']],
    ['token create --uses -1', ['token', 'create', 'worker', '--uses=-1']],
    ['token rotate --overlap', ['token', 'rotate', 'worker', '--overlap', MARK]],
    ['autolock', ['autolock', MARK]],
    ['secret create --label', ['secret', 'create', 'db', '--label', MARK]],
    ['secret create --label =x', ['secret', 'create', 'db', '--label', `=${MARK}`]],
    ['task run without --', ['task', 'run', '--node', 'abcd']],
    ['task run with nothing after --', ['task', 'run', '--node', 'abcd', '--']],
    ['task run on a node and in a zone', ['task', 'run', '--node', 'abcd', '--zone', 'eu', '--', 'true']],
  ])('refuses an invalid option value before contacting the manager: %s', async (_what, words) => {
    const end = words.indexOf('--')
    const rest = end < 0 ? [] : words.slice(end)
    const outcome = await ask(...(end < 0 ? words : words.slice(0, end)), '--data', tempDir(), '--json', ...rest)
    expect(refusalCode(outcome)).toBe('USAGE')
    expect(outcome.stdout + outcome.stderr).not.toContain(MARK)
  })
})

describe('the manager and worker subcommands', () => {
  it.each([
    ['manager', []],
    ['manager', ['--data', 'DIR']],
    ['manager', ['--listen', '127.0.0.1:0']],
    ['manager', ['--data', 'DIR', '--listen', '127.0.0.1:0', MARK]],
    ['worker', []],
    ['worker', ['--data', 'DIR']],
    ['worker', ['--join', '127.0.0.1:1']],
    ['worker', ['--data', 'DIR', '--join', '127.0.0.1:1', MARK]],
  ])('%s with the arguments %j prints the usage and creates no directory', async (name, words) => {
    const directory = join(tempDir(), 'data')
    const outcome = await ask(name, ...words.map((word) => (word === 'DIR' ? directory : word)), '--json')
    expect(refusalCode(outcome)).toBe('USAGE')
    expect(outcome.stderr).toContain(`usage: leastwise ${name}`)
    expect(outcome.stdout + outcome.stderr).not.toContain(MARK)
    expect(existsSync(directory)).toBe(false)
  })

  it.each([
    ['manager', ['--listen', 'nonsense']],
    ['manager', ['--listen', '127.0.0.1:0', '--advertise', 'nonsense']],
    ['worker', ['--join', 'nonsense']],
    ['worker', ['--join', '127.0.0.1']],
  ])('%s with the arguments %j refuses the address and creates no directory', async (name, words) => {
    const directory = join(tempDir(), 'data')
    expect(refusalCode(await ask(name, '--data', directory, ...words, '--json'))).toBe('ADDRESS_INVALID')
    expect(existsSync(directory)).toBe(false)
  })
})

describe('CLI output', () => {
  it('without --json, an error is printed only to stderr', async () => {
    expect((await ask('status', '--data', tempDir())).code).toBe(1)
    expect(stdout).toBe('')
    expect(stderr).toMatch(/^leastwise: MANAGER_NOT_RUNNING: no manager runs in .*\n$/)
  })

  it('a --json argument after -- belongs to the task, and does not switch the CLI to JSON output', async () => {
    await ask('task', 'run', '--node', 'abcd', '--data', tempDir(), '--', 'tool', '--json')
    expect(stdout).toBe('')
  })

  it('--help prints the usage of the subcommand, unless --help comes after --', async () => {
    for (const flag of ['--help', '-h']) {
      expect((await ask('token', 'create', flag)).code).toBe(0)
      expect(stdout).toMatch(/^usage: leastwise token create worker\|manager .*\n\ncreate a join token/)
    }
    expect((await ask('task', 'run', '--data', tempDir(), '--node', 'abcd', '--', 'tool', '--help')).code).toBe(1)
  })

  it.each(['help', '--help', '-h'])('%s prints the list of all subcommands', async (word) => {
    expect((await ask(word, '--all')).code).toBe(0)
    for (const [name] of [...COMMANDS, ...READERS, ['task run', []] as const]) expect(stdout).toContain(`\n  ${name}`)
    for (const line of stdout.split('\n')) expect(line.length).toBeLessThan(130)
  })
})

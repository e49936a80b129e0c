import { chmodSync, existsSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import {
  type IsolationCapabilities,
  type IsolationLevel,
  planIsolation,
  probeIsolation,
  startTask,
  type TmpfsMount,
} from 'leastwise/secrets/node/parts'
import { planDelivery } from 'leastwise/secrets/parts'
import { afterAll, beforeAll, describe, expect, it, type TestContext } from 'vitest'
import { drawTaskUser } from '../../../../blocks/worker/src/isolation/task-user.ts'
import { openTmpfsMount } from '../../../../packages/secrets/src/node/tmpfs/tmpfs-mount.ts'
import { freshRootUntil, isRoot } from '../../../packages/secrets/node/tmpfs-root.ts'
import { requires } from '../../../support/probes.ts'

const { signal } = new AbortController()
const PATIENT = { timeout: 30_000, interval: 20 }

/** A program that reloads on HUP, and needs a moment after TERM. Perl starts much faster than Node. */
const SERVER = `$| = 1;
  $SIG{HUP} = sub { print "reload\\n" };
  $SIG{TERM} = sub { select undef, undef, undef, 0.1; print "bye\\n"; exit 7 };
  print "up\\n"; sleep 1 while 1`
const PROGRAM = ['perl', '-e', SERVER]

/** Whether this process has CAP_SYS_PTRACE, which root in a container often lacks. */
const mayTrace = (): boolean =>
  (BigInt(`0x${/^CapEff:\s+(\w+)$/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1] ?? '0'}`) & (1n << 19n)) !== 0n

const WRAPPERS: Readonly<Record<string, readonly string[]>> = {
  'no wrapper': [],
  'sh with a later command': ['sh', '-c', '"$@"; echo later', 'sh'],
  'sh with a loop': ['sh', '-c', 'while :; do "$@"; done', 'sh'],
  'bash with a trap on EXIT': ['bash', '-c', 'trap : EXIT; "$@"; echo later', 'bash'],
  'sh with a trap that cleans up': ['sh', '-c', 'trap "exit 143" HUP INT TERM; "$@" & wait', 'sh'],
  'two shells and flock': ['sh', '-c', '"$@"; :', 'sh', 'flock', '-s', '/usr', 'bash', '-c', '"$@"; :', 'bash'],
}

describe('signals of a task', requires('tmpfs', 'perl'), () => {
  let mount: TmpfsMount
  let capabilities: IsolationCapabilities
  let remove: () => void
  let directory: string

  beforeAll(async () => {
    const fresh = freshRootUntil()
    remove = fresh.remove
    mount = openTmpfsMount(fresh.path, { reach: isRoot ? 'tasks' : 'owner' })
    capabilities = await probeIsolation(mount, { signal })
    directory = mkdtempSync(join(tmpdir(), 'signals-'))
    chmodSync(directory, 0o755)
  })
  afterAll(() => {
    mount[Symbol.dispose]()
    remove()
    rmSync(directory, { recursive: true })
  })

  async function start(context: TestContext, level: IsolationLevel, [command = '', ...args]: readonly string[]) {
    context.skip(!capabilities.levels.includes(level), `this machine does not allow the level ${level}`)
    const uid = drawTaskUser()
    const user = isRoot && level !== 'directory' ? { uid, gid: uid } : null
    const taskId = `task-${uid}`
    await mount.place(taskId, planDelivery(taskId, [], user).directory, [], { signal })
    const env = { PATH: `${dirname(process.execPath)}:/usr/bin:/bin`, HOME: directory, SERVER }
    const request = { deliveryRoot: mount.root, taskId, command, args, env, level, cwd: directory }
    const plan = planIsolation(capabilities, { ...request, ...(user === null ? {} : { user }) })
    const task = await startTask(plan, { stdio: ['ignore', 'pipe', 'ignore'] })
    context.onTestFinished(async () => {
      task.signal('SIGKILL')
      await task.exited
    })
    let printed = ''
    task.child.stdout?.on('data', (chunk: Buffer) => (printed += chunk.toString()))
    const prints = async (text: string): Promise<void> => {
      await expect.poll(() => printed, PATIENT).toBe(text)
    }
    return { ...task, prints }
  }

  async function reloadsAndStops(context: TestContext, level: IsolationLevel, words: readonly string[]): Promise<void> {
    const task = await start(context, level, words)
    await task.prints('up\n')
    expect(task.tell('SIGHUP')).toBe(true)
    await task.prints('up\nreload\n')
    task.signal('SIGTERM')
    const { code, signal: name } = await task.exited
    const isCodeHidden = isRoot && level !== 'directory' && words.length > PROGRAM.length && !mayTrace()
    if (isCodeHidden) expect([143, 'SIGTERM']).toContain(code ?? name)
    else expect({ code, name }).toEqual({ code: 7, name: null })
    await task.prints('up\nreload\nbye\n')
  }

  describe.each<IsolationLevel>(['namespace', 'uid', 'directory'])('at the level %s', (level) => {
    it.for(Object.entries(WRAPPERS))(
      'a program reloads, and stops with its own exit code, behind %s',
      async ([, wrapper], context) => {
        await reloadsAndStops(context, level, [...wrapper, ...PROGRAM])
      },
    )

    it('SIGTERM ends a task that was started a moment ago', async (context) => {
      const task = await start(context, level, ['sleep', '1000'])
      task.signal('SIGTERM')
      expect([143, 'SIGTERM']).toContain(await task.exited.then((exit) => exit.code ?? exit.signal))
    })

    it('the reader of the output of a program keeps running until that program has ended', async (context) => {
      const task = await start(context, level, ['sh', '-c', 'perl -e "$SERVER" | tee /dev/null; echo later'])
      await task.prints('up\n')
      task.signal('SIGTERM')
      await task.exited
      await task.prints('up\nbye\n')
    })

    it.for(['x=$("$@")', 'x=$("$@"; :)'])('a stopping program may overfill the pipe of %s', async (line, context) => {
      const program = `open OUT, ">&=9"; select OUT; $| = 1;
        $SIG{TERM} = sub { syswrite STDOUT, "y" x 1000 for 1 .. 200; print "bye\\n"; exit 7 };
        print "up\\n"; sleep 1 while 1`
      const task = await start(context, level, [
        'sh',
        '-c',
        `exec 9>&1; ${line}; echo later`,
        'sh',
        'perl',
        '-e',
        program,
      ])
      await task.prints('up\n')
      task.signal('SIGTERM')
      await task.exited
      await task.prints('up\nbye\n')
    })

    it('a script with a trap on TERM stops with its own exit code', async (context) => {
      const task = await start(context, level, ['sh', '-c', 'trap "exit 5" TERM; echo up; while :; do sleep 0.1; done'])
      await task.prints('up\n')
      task.signal('SIGTERM')
      expect(await task.exited).toEqual({ code: 5, signal: null })
    })
  })

  it.for([
    ['a reader that handles SIGTERM', `perl -e "$SERVER" | perl -pe 'BEGIN { $| = 1; $SIG{TERM} = sub { exit } }'`],
    ['a source that never ends', 'sleep 1000 | perl -e "$SERVER"'],
    ['a process that never ends', 'sleep 1000 & perl -e "$SERVER"; :'],
  ] as const)('a program stops with its own exit code beside %s', async ([, script], context) => {
    const task = await start(context, 'directory', ['sh', '-c', script])
    await task.prints('up\n')
    task.signal('SIGTERM')
    expect(await task.exited).toEqual({ code: 7, signal: null })
    await task.prints('up\nbye\n')
  })

  it.for([
    ['stops its child itself', 'kill TERM => $child; wait;'],
    ['leaves its child, which gets SIGTERM then', ''],
  ] as const)('only the master process gets SIGTERM, and it %s', async ([, ending], context) => {
    const master = `$| = 1; $SIG{TERM} = sub { select undef, undef, undef, 0.3; print "master\\n"; ${ending} exit };
      $child = fork or eval $ENV{SERVER}; sleep 1 while 1`
    const task = await start(context, 'directory', ['sh', '-c', '"$@"; :', 'sh', 'perl', '-e', master])
    await task.prints('up\n')
    task.signal('SIGTERM')
    await task.exited
    await task.prints('up\nmaster\nbye\n')
  })

  it('a program reloads, and stops with its own exit code, behind npm start', async (context) => {
    const npm = join(dirname(process.execPath), 'npm')
    context.skip(!existsSync(npm), 'this Node has no npm')
    writeFileSync(join(directory, 'package.json'), JSON.stringify({ scripts: { start: 'perl -e "$SERVER"' } }))
    await reloadsAndStops(context, 'directory', [realpathSync(npm), '--silent', '--no-update-notifier', 'start'])
  })

  it.for([
    ['sh', 'trap "echo reload" HUP', true],
    ['sh', 'trap "echo reload" HUP; trap exit TERM', true],
    ['bash', "trap : EXIT\ntrap 'echo reload' SIGHUP", true],
    ['bash', 'trap : EXIT', false],
    ['bash', "trap : EXIT\n# trap 'echo reload' HUP", false],
    ['sh', 'trap exit HUP INT TERM', false],
  ] as const)('a script of %s with %j gets a reload signal: %s', async ([shell, traps, isTold], context) => {
    const script = `${traps}\necho up; while :; do sleep 0.05; done`
    writeFileSync(join(directory, 'script'), script)
    for (const args of [['-c', script], ['script']]) {
      const task = await start(context, 'directory', [shell, ...args])
      await task.prints('up\n')
      expect(task.tell('SIGHUP')).toBe(isTold)
      await task.prints(isTold ? 'up\nreload\n' : 'up\n')
    }
  })
})

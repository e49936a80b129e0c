import { type IsolationLevel, planIsolation, probeIsolation } from 'leastwise/secrets/node/parts'
import { planDelivery } from 'leastwise/secrets/parts'
import { describe, expect, it, onTestFinished, type TestContext, vi } from 'vitest'
import { drawTaskUser } from '../../../../../blocks/worker/src/isolation/task-user.ts'
import { systemProcesses } from '../../../../../blocks/worker/src/processes/task-processes.ts'
import { startWatchedTask } from '../../../../../blocks/worker/src/processes/watched-start.ts'
import { routeSignals } from '../../../../../blocks/worker/src/tasks/programs/program-signals.ts'
import { openTmpfsMount } from '../../../../../packages/secrets/src/node/tmpfs/tmpfs-mount.ts'
import { freshRoot, isRoot } from '../../../../packages/secrets/node/tmpfs-root.ts'
import { requires } from '../../../../support/probes.ts'

const PATIENT = { timeout: 30_000, interval: 20 }

/** It prints each signal that it handles, and says if its child, which handles none, has ended. */
const DAEMON = `$| = 1;
  my $child = fork; exec 'sleep', '1000' unless $child;
  <STDIN> if $ENV{WAITS};
  $SIG{CHLD} = sub { print "child ended\\n" };
  $SIG{$_} = sub { print "$_[0]\\n" } for qw(HUP USR1 USR2);
  $SIG{$_} = sub { select undef, undef, undef, 0.1; print "$_[0]\\n"; exit 0 } for split ' ', $ENV{STOPS};
  print "up\\n"; select undef, undef, undef, 0.02 while 1`
/** It has no handler, and reads its blocked signals as a daemon with signalfd(2) does. */
const BLOCKING_DAEMON = `$| = 1; use POSIX;
  sigprocmask(SIG_BLOCK, POSIX::SigSet->new(SIGHUP, SIGQUIT, SIGTERM));
  sub await { my $set = POSIX::SigSet->new; select undef, undef, undef, 0.02; sigpending($set); grep { $set->ismember($_) } @_ }
  print "up\\n";
  1 until await(SIGHUP); print "HUP\\n";
  1 until @stops = await(SIGQUIT, SIGTERM); select undef, undef, undef, 0.1; print "@stops\\n"`
const SCRIPT = 'perl -e "$DAEMON"; echo next command'
/** It handles no signal, and answers each line. */
const ECHO = 'echo up; cat; echo next command'

interface Launch {
  readonly shell?: string
  readonly env?: Readonly<Record<string, string>>
  readonly stopSignal?: NodeJS.Signals
}

async function start(context: TestContext, level: IsolationLevel, script: string, launch: Launch = {}) {
  const { signal } = new AbortController()
  const mount = openTmpfsMount(freshRoot(), { reach: isRoot ? 'tasks' : 'owner' })
  onTestFinished(() => mount[Symbol.dispose]())
  const capabilities = await probeIsolation(mount, { signal })
  context.skip(!capabilities.levels.includes(level), `this machine does not allow the level ${level}`)
  const uid = drawTaskUser()
  const user = isRoot && level !== 'directory' ? { uid, gid: uid } : null
  await mount.place('task', planDelivery('task', [], user).directory, [], { signal })
  const env = { PATH: '/usr/bin:/bin', DAEMON, STOPS: 'TERM', ...launch.env }
  const command = { command: launch.shell ?? 'sh', args: ['-c', script], env, cwd: '/' }
  const plan = planIsolation(capabilities, {
    deliveryRoot: mount.root,
    taskId: 'task',
    level,
    ...command,
    ...(user && { user }),
  })
  const program = await startWatchedTask(plan, ['pipe', 'pipe', 'ignore'], launch.stopSignal)
  onTestFinished(async () => {
    program.signal('SIGKILL')
    await program.exited
  })
  const stopping = new AbortController()
  const send = routeSignals(program, {
    level,
    stopping: stopping.signal,
    report: (error) => expect.fail(String(error)),
  })
  let printed = ''
  program.child.stdout?.on('data', (chunk: Buffer) => (printed += chunk.toString()))
  const closed = new Promise((resolve) => program.child.once('close', resolve))
  return {
    ...program,
    send,
    stopping,
    prints: async (text: string) => await expect.poll(() => printed, PATIENT).toBe(text),
    /** Waits for the end of the program, and returns all its output. */
    wholeOutput: async () => await closed.then(() => printed),
  }
}

/** Lets the ten seconds pass in which a reload signal waits for a handler. */
async function passHandlerWait(): Promise<void> {
  const now = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 10_000)
  try {
    // This is longer than the pause between two looks for a handler.
    await systemProcesses.pause(150)
  } finally {
    now.mockRestore()
  }
}

describe.each<IsolationLevel>(['namespace', 'uid', 'directory'])(
  'at the level %s',
  requires('tmpfs', 'perl'),
  (level) => {
    it('a reload signal spares the start script and the child, also from child.kill', async (context) => {
      const program = await start(context, level, SCRIPT)
      await program.prints('up\n')
      program.send('SIGHUP')
      await program.prints('up\nHUP\n')
      program.send('SIGUSR1')
      await program.prints('up\nHUP\nUSR1\n')
      program.child.kill('SIGUSR2')
      await program.prints('up\nHUP\nUSR1\nUSR2\n')
      program.send('SIGTERM')
      expect(await program.wholeOutput()).toBe('up\nHUP\nUSR1\nUSR2\nTERM\n')
    })

    it('reload signals for a starting program wait for its handler, and arrive as one', async (context) => {
      const program = await start(context, level, SCRIPT, { env: { WAITS: '1' } })
      for (let count = 0; count < 100; count += 1) program.send('SIGHUP')
      program.child.stdin?.write('\n')
      const output = program.wholeOutput()
      await new Promise<void>((resolve) =>
        program.child.stdout?.on('data', (chunk) => String(chunk).includes('HUP') && resolve()),
      )
      program.send('SIGTERM')
      expect((await output).split('\n').sort()).toEqual(['', 'HUP', 'TERM', 'up'])
    })

    it('a reload signal that nothing handles reaches all processes after ten seconds', async (context) => {
      const program = await start(context, level, ECHO)
      await program.prints('up\n')
      program.send('SIGHUP')
      program.child.stdin?.write('alive\n')
      await program.prints('up\nalive\n')
      await passHandlerWait()
      expect(await program.wholeOutput()).toBe('up\nalive\n')
    })

    it('such a signal does not cut the grace period of a stopping task', async (context) => {
      const program = await start(context, level, ECHO)
      await program.prints('up\n')
      program.send('SIGHUP')
      program.stopping.abort()
      await passHandlerWait()
      program.child.stdin?.end('alive\n')
      expect(await program.wholeOutput()).toBe('up\nalive\nnext command\n')
    })

    it('an unknown signal is refused, and SIGINT ends a whole script', async (context) => {
      const program = await start(context, level, ECHO)
      await program.prints('up\n')
      for (const name of ['SIGRELOAD', 'HUP', 'toString', '', 1, undefined])
        expect(() => program.send(name as never)).toThrow(TypeError)
      program.child.stdin?.write('alive\n')
      await program.prints('up\nalive\n')
      program.send('SIGINT')
      expect(await program.wholeOutput()).toBe('up\nalive\n')
    })

    it.for([
      ['SIGQUIT', 'QUIT TERM', 'QUIT'],
      ['SIGINT', 'INT', 'INT'],
      ['SIGQUIT', 'TERM', 'TERM'],
    ] as const)(
      'with the stop signal %s, a program that handles %s gets %s',
      async ([stopSignal, STOPS, name], context) => {
        const program = await start(context, level, SCRIPT, { stopSignal, env: { STOPS } })
        await program.prints('up\n')
        program.send('SIGTERM')
        expect(await program.wholeOutput()).toBe(`up\n${name}\n`)
      },
    )

    it.for([
      ['SIGQUIT', 3],
      ['SIGTERM', 15],
    ] as const)(
      'a program that reads its blocked signals reloads, and stops on %s',
      async ([stopSignal, number], context) => {
        const program = await start(context, level, SCRIPT, { stopSignal, env: { DAEMON: BLOCKING_DAEMON } })
        await program.prints('up\n')
        program.send('SIGHUP')
        await program.prints('up\nHUP\n')
        program.send('SIGTERM')
        expect(await program.wholeOutput()).toBe(`up\nHUP\n${number}\n`)
      },
    )

    it('a launcher that only blocks signals does not keep them from its daemon', async (context) => {
      const LAUNCHER = `use POSIX; exec 'perl', '-e', $ENV{DAEMON} unless fork;
        sigprocmask(SIG_BLOCK, POSIX::SigSet->new(SIGHUP, SIGTERM)); wait`
      const program = await start(context, level, 'exec perl -e "$LAUNCHER"', { env: { LAUNCHER } })
      await program.prints('up\n')
      program.send('SIGHUP')
      await program.prints('up\nHUP\n')
      program.send('SIGTERM')
      expect(await program.wholeOutput()).toBe('up\nHUP\nTERM\n')
    })

    it('a shell gets the stop signal only if it has a trap for it', requires('bash'), async (context) => {
      // Bash catches SIGINT while it waits for a command. It would go on if that command ended by another signal.
      const plain = await start(context, level, ECHO, { shell: 'bash', stopSignal: 'SIGINT' })
      await plain.prints('up\n')
      plain.child.stdin?.write('alive\n')
      await plain.prints('up\nalive\n')
      plain.send('SIGTERM')
      expect(await plain.wholeOutput()).toBe('up\nalive\n')

      const trapping = await start(context, level, `trap 'echo trap; exit' QUIT; ${SCRIPT}`, { stopSignal: 'SIGQUIT' })
      await trapping.prints('up\n')
      trapping.send('SIGTERM')
      expect(await trapping.wholeOutput()).toBe('up\nTERM\ntrap\n')
    })
  },
)

it(
  'without /proc, the first process gets a reload, and the group the stop signal',
  requires('tmpfs', 'perl'),
  async (context) => {
    const launch = { stopSignal: 'SIGWINCH', env: { STOPS: 'WINCH TERM' } } as const
    const program = await start(context, 'directory', 'exec perl -e "$DAEMON"', launch)
    await program.prints('up\n')
    const read = vi.spyOn(systemProcesses, 'read').mockReturnValue(null)
    onTestFinished(() => read.mockRestore())
    program.send('SIGHUP')
    await program.prints('up\nHUP\n')
    program.send('SIGTERM')
    expect(await program.wholeOutput()).toBe('up\nHUP\nWINCH\n')
  },
)

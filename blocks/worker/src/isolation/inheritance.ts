// Keeps a task's program from inheriting what the worker has: open files, the kernel's keyring, and the right to gain
// privileges.
//
// A plan is the task's command line, as `planIsolation` has made it for one level of isolation. At level `namespace`,
// the task has its own namespaces. At `uid`, it has only its own user, and at `directory` it has neither.

import type { StdioOptions } from 'node:child_process'
import { accessSync, closeSync, constants, existsSync, openSync, readdirSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { unavailable } from '@leastwise/secrets/node/system-error.ts'
import type { IsolationPlan } from './isolation-request.ts'
import { carried, launchScript } from './isolation-script.ts'
import { findProgram, lacksOption } from './system-programs.ts'

/** `O_CLOEXEC` as proc_pid_fdinfo(5) shows it. */
const CLOSED_ON_EXEC = 0o2000000
const STANDARD_STREAMS = 3

/**
 * Returns the file descriptors that a child would inherit unintentionally. The worker's parent or an addon has opened
 * them. Only Linux can list them.
 */
function openToChildren(): readonly number[] {
  if (!existsSync('/proc/self')) return []
  return readdirSync('/proc/self/fd')
    .map(Number)
    .filter((descriptor) => {
      if (descriptor < STANDARD_STREAMS) return false
      try {
        const [, flags = '0'] =
          /^flags:\s*([0-7]+)$/m.exec(readFileSync(`/proc/self/fdinfo/${descriptor}`, 'utf8')) ?? []
        return (Number.parseInt(flags, 8) & CLOSED_ON_EXEC) === 0
      } catch {
        // The descriptor is already closed. `readdirSync` used it to list the directory.
        return false
      }
    })
}

/**
 * Calls `start` with `stdio` options that put `/dev/null` in place of each file descriptor that the child would
 * otherwise inherit. Node cannot close a descriptor in a child. Closing it in the worker could release a lock that the
 * worker's supervisor holds through it.
 *
 * @param start - Called once, with the changed options.
 */
export function withoutInheritedFiles<Result>(
  givenStdio: StdioOptions,
  start: (stdio: StdioOptions) => Result,
): Result {
  const inherited = openToChildren()
  if (inherited.length === 0) return start(givenStdio)
  const streams = typeof givenStdio === 'string' ? [givenStdio, givenStdio, givenStdio] : [...givenStdio]
  // `/dev/null` is opened once for each place, because Deno cannot pass one descriptor in two places.
  const opened: number[] = []
  try {
    for (const descriptor of inherited) {
      while (streams.length <= descriptor) streams.push('ignore')
      const wanted = streams[descriptor]
      if (wanted !== 'ignore' && wanted !== null && wanted !== undefined) continue
      const nothing = openSync('/dev/null', 'r+')
      opened.push(nothing)
      streams[descriptor] = nothing
    }
    return start(streams)
  } finally {
    for (const nothing of opened) closeSync(nothing)
  }
}

/** The system call number of keyctl(2), for each value of `process.arch`. */
const KEYCTL: Readonly<Partial<Record<string, number>>> = {
  arm: 311,
  arm64: 219,
  ia32: 288,
  loong64: 219,
  ppc64: 271,
  riscv64: 219,
  s390x: 280,
  x64: 250,
}
/**
 * A Perl script that joins a new, empty session keyring (operation 1 of keyctl), and then executes the task. It ignores
 * EPERM (1) and ENOSYS (38): they mean that keyrings are forbidden, and then the task cannot use them either. No
 * program that is on every machine can do this, and Perl is more common than keyctl(1).
 */
const FRESH_KEYRING =
  'my $call = shift; syscall($call, 1, 0) < 0 && $! != 1 && $! != 38 && die "no keyring for the task: $!\\n"; exec { $ARGV[0] } @ARGV; exit 127'

/** Returns the words to put before a command line, so that it gets a new keyring. Without Perl, there are none. */
function freshKeyringCommand(): readonly string[] {
  const perl = findProgram('perl')
  const call = KEYCTL[process.arch]
  return perl === null || call === undefined ? [] : [perl, '-e', FRESH_KEYRING, '--', String(call)]
}

type CommandSearch = Pick<IsolationPlan, 'command' | 'cwd' | 'env'>

/** Returns the paths at which execvp(3) looks for a command, in their order. */
export function commandCandidates({ command, cwd, env }: CommandSearch): readonly string[] {
  const directories = command.includes('/') ? [cwd] : (env['PATH'] ?? '/bin:/usr/bin').split(':')
  return directories.map((directory) => resolve(cwd, directory, command))
}

/** Searches for the command as execvp(3) does, so that a missing command fails before any process is started. */
export function checkCommand(search: CommandSearch): void {
  let fault: unknown
  for (const path of commandCandidates(search)) {
    try {
      accessSync(path, constants.X_OK)
      return
    } catch (error) {
      fault = error
    }
  }
  throw fault
}

/** The command line and environment of a task, as {@link withoutInheritedRights} returns them for `spawn`. */
export interface Launch {
  readonly command: string
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
  /** The descriptor from which the task reads a line before it starts its program, if it does so. */
  readonly gate: number | undefined
}

/**
 * The start of a script that follows `setpriv --pdeathsig`. If this process was killed before `setpriv` ran, the kernel
 * sends no signal, and the task would outlive its worker.
 *
 * With a gate, the script also waits for a line from that descriptor, and exits if the descriptor closes instead.
 */
function exitIfOrphaned(gate: number | undefined): string {
  const checkParent = `[ "$PPID" = ${process.pid} ] || exit 1`
  return gate === undefined ? checkParent : `${checkParent}\nread -r _ <&${gate} || exit 1\nexec ${gate}<&-`
}

/**
 * Returns the arguments and the gate of a plan of level `namespace`, with `exitIfOrphaned` directly after
 * `--pdeathsig KILL`.
 *
 * A plan whose start the application has changed gets no such check. Behind a program that forks, the check would see
 * the wrong parent. Before a further option, it would cut that option off from `setpriv`.
 */
function withOrphanCheck(plan: IsolationPlan, gate: number | undefined): Pick<Launch, 'args' | 'gate'> {
  const setpriv = findProgram('setpriv')
  const sh = findProgram('sh')
  const words = [...plan.args]
  // `planIsolation` begins the command line with `setpriv --pdeathsig KILL unshare`. So `words[2]` is a program.
  const isAsPlanned = plan.command === setpriv && words[0] === '--pdeathsig' && words[2]?.startsWith('-') === false
  if (sh === null || !isAsPlanned) return { args: words, gate: undefined }
  words.splice(2, 0, sh, '-c', `${exitIfOrphaned(gate)}\nexec "$@"`, 'sh')
  return { args: words, gate }
}

/** Whether this machine's `setpriv` lacks `--pdeathsig`. It is tested at the first use. */
let lacksDeathSignal: boolean | undefined

/**
 * Returns the options of `setpriv` for a task. The `setpriv` of BusyBox, and of util-linux before 2.33, lacks
 * `--pdeathsig`. Only level `directory` starts a task without that option.
 */
function limitsOf(setpriv: string, { level }: IsolationPlan): readonly string[] {
  const deathSignal = ['--pdeathsig', 'KILL']
  if (level === 'directory' && (lacksDeathSignal ??= lacksOption(setpriv, deathSignal))) return ['--no-new-privs']
  return [...deathSignal, '--inh-caps=-all', '--no-new-privs']
}

/**
 * Returns the command line that starts a task with a new session keyring. The task also cannot gain privileges or
 * outlive its worker. At level `namespace`, the plan already ensures those two.
 *
 * @param gate - A descriptor below 10 at which the task shall wait. A command line without a shell cannot do that.
 * @throws {@link SecretsError} `ISOLATION_UNAVAILABLE` if a program that level `uid` needs is missing.
 * @throws Error of `node:fs` if the command cannot be executed, except at level `namespace`.
 */
export function withoutInheritedRights(plan: IsolationPlan, gate?: number): Launch {
  const keyring = freshKeyringCommand()
  if (plan.level === 'namespace') {
    const checked = withOrphanCheck(plan, gate)
    const [command, ...args] = [...keyring, plan.command, ...checked.args]
    return { command: command ?? plan.command, args, env: plan.env, gate: checked.gate }
  }
  checkCommand(plan)
  const setpriv = findProgram('setpriv')
  const sh = findProgram('sh')
  if ((setpriv === null || sh === null) && plan.level !== 'directory')
    throw unavailable(
      'setpriv is missing, which keeps a task from gaining root through setuid programs; install util-linux',
    )
  if (sh === null) return { ...plan, gate: undefined }
  // The command line is a chain, in which each program starts the next: Perl for the keyring, `setpriv` for the limits,
  // and a shell. The task's variables pass that chain under numbered names, and the shell restores them.
  const env = carried(plan.env)
  // A system without `setpriv`, such as macOS, has only the shell, which waits at the gate.
  const limits = setpriv === null ? [] : [...keyring, setpriv, ...limitsOf(setpriv, plan)]
  const script = `${exitIfOrphaned(gate)}\n${launchScript(Object.keys(env).length)}`
  const [command = sh, ...args] = [...limits, sh, '-c', script, 'sh', plan.command, ...plan.args]
  return { command, args, env, gate }
}

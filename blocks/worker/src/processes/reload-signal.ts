// Tells the programs of a task that a secret has changed, with a signal such as SIGHUP. Such a signal kills a process
// that does not handle it. So this file first finds the processes that would reload.
//
// A process is a program, a package manager or a shell. A shell reacts to a signal by a trap in its script, and
// `trapOf` says whether that trap reloads, may end the shell, or ends it.

import { basename } from 'node:path'
import { flatten, type TaskProcess } from './process-tree.ts'
import { isInBackground, trapOf } from './shell-script.ts'
import { type Processes, sendSignal } from './task-processes.ts'

const namesIn = (text: string): ReadonlySet<string> => new Set(text.split(/\s+/))

/** Programs that start another command. Many of them catch a signal only to forward it, or to end the command. */
const LAUNCHERS =
  /* @__PURE__ */ namesIn(`bwrap catatonit chronic concurrently cross-env doas docker-init dotenv dotenvx dumb-init
  flock gtimeout npm-run-all run-p run-s runuser script setsid strace su sudo time timeout tini tini-static tsx unshare
  uv uvx watch xargs`)
/** Programs that only wait, or pass text on. They have nothing to reload. */
const HELPERS =
  /* @__PURE__ */ namesIn(`awk cat cronolog cut egrep gawk grep gzip head inotifywait jq logger mawk multilog pv
  rotatelogs s6-log sed sleep sort svlogd systemd-cat tail tee tr ts uniq wc xz yes zstd`)
/** These shells catch a signal only if a script sets a trap. Other shells also catch signals without a trap. */
const CATCHES_ONLY_FOR_TRAPS = /^-?(?:a|ba|da)?sh$/

/** Returns the name of the program. For an interpreter that runs a tool, it is the name of that tool. */
function nameOf({ words: [first = '', second = ''] }: TaskProcess): string {
  const name = basename(first)
  const isInterpreter = name === 'busybox' || name === 'perl' || (name === 'node' && second.includes('node_modules/'))
  return isInterpreter ? basename(second) : name
}

/** Scripts do not trap SIGXCPU, so a shell that catches it catches every signal. */
export const catchesOnlyForTraps = (shell: TaskProcess): boolean =>
  CATCHES_ONLY_FOR_TRAPS.test(nameOf(shell)) && !shell.handles('SIGXCPU')

/** Whether a process may use a secret itself: it is a program, and not a launcher or a helper. */
const usesSecrets = (process: TaskProcess): boolean =>
  process.kind === 'program' && !LAUNCHERS.has(nameOf(process)) && !HELPERS.has(nameOf(process))

/**
 * Whether a process handles a signal, in either of two ways. Some daemons install no handler: they block the signal, and
 * read it with signalfd(2), or with sigwait(3) in a thread. A launcher may block a signal and never read it. So a
 * handler below a process counts more than its blocked signal.
 */
export function takesSignal(process: TaskProcess, signal: NodeJS.Signals): boolean {
  if (process.handles(signal)) return true
  if (!process.keepsBlocked(signal) || !usesSecrets(process)) return false
  return !flatten(process.children).some((descendant) => descendant.handles(signal))
}

/**
 * Whether a process reloads on a signal. A handler in a shell does not prove that. Many shells handle the signal
 * together with SIGTERM, only to clean up before they end. Bash catches every signal once it has a trap on EXIT.
 */
function reloads(process: TaskProcess, signal: NodeJS.Signals): boolean {
  if (!takesSignal(process, signal)) return false
  if (process.kind !== 'shell') return usesSecrets(process)
  const trap = trapOf(process, signal)
  // No trap was found in the script. A handler then counts as a reload only if the shell does not also catch SIGTERM.
  if (trap === null) return CATCHES_ONLY_FOR_TRAPS.test(nameOf(process)) && !process.handles('SIGTERM')
  return trap === 'reload'
}

/**
 * Whether a shell should get the signal if none of its descendants handles it. That is the case if the shell has a trap
 * for the signal, and the trap is not known to be a clean-up.
 */
function isLastResort(process: TaskProcess, signal: NodeJS.Signals): boolean {
  if (process.kind !== 'shell' || !process.handles(signal)) return false
  const trap = trapOf(process, signal)
  // The trap may be in another file.
  return trap === null ? catchesOnlyForTraps(process) : trap === 'may-end'
}

interface Audience {
  /** The topmost processes that reload on the signal. Each is responsible for the reload of its descendants. */
  readonly receivers: readonly TaskProcess[]
  /** The programs that are not known to handle the signal, and have no receiver among their ancestors or descendants. */
  readonly unreached: readonly TaskProcess[]
}

/** Searches each tree from the top for the processes that should get the signal. */
function audienceOf(trees: readonly TaskProcess[], signal: NodeJS.Signals, parent?: TaskProcess): Audience {
  const parts = trees.map((process): Audience => {
    // Between fork and exec, a process still has the handlers of its parent. Exec resets them, and the signal would
    // then kill the new command.
    if (process.mayBeStarting && process.handles(signal) && parent?.handles(signal) === true)
      return { receivers: [], unreached: [process] }
    if (reloads(process, signal)) return { receivers: [process], unreached: [] }
    const below = audienceOf(process.children, signal, process)
    // A shell forks for each command. Until the child calls exec, it has the shell's command line and handlers. Such a
    // copy is no real receiver. So this is true if the shell has no real receiver below it.
    const hasOnlyCopies = below.receivers.every(({ words }) => words.join('\0') === process.words.join('\0'))
    if (hasOnlyCopies && isLastResort(process, signal)) return { receivers: [process], unreached: [] }
    const isUnreached = below.receivers.length === 0 && usesSecrets(process)
    return isUnreached ? { receivers: [], unreached: [process, ...below.unreached] } : below
  })
  return {
    receivers: parts.flatMap(({ receivers }) => receivers),
    unreached: parts.flatMap(({ unreached }) => unreached),
  }
}

/**
 * Sends a signal only to the programs that handle it, because most signals kill a process that has no handler.
 *
 * @returns Whether any process got the signal.
 */
export function tellPrograms(processes: Processes, trees: readonly TaskProcess[], signal: NodeJS.Signals): boolean {
  const { receivers } = audienceOf(trees, signal)
  for (const { pid } of receivers) sendSignal(processes, pid, signal)
  return receivers.length > 0
}

/**
 * Whether dash or ash is in the built-in `wait`, which a signal interrupts. For bash, `wchan` does not distinguish
 * `wait` from a foreground command.
 */
const isInWait = (processes: Processes, shell: TaskProcess): boolean =>
  CATCHES_ONLY_FOR_TRAPS.test(nameOf(shell)) && processes.read(shell.pid, 'wchan')?.includes('sigsuspend') === true

/**
 * Records the children of a shell that has just got a signal. A shell runs its trap only after its foreground command
 * has ended.
 *
 * @returns A function that checks whether the same shell, at a later time, still waits for that command.
 */
function deferralOf(shell: TaskProcess): (later: TaskProcess) => boolean {
  const known = new Set(shell.children.map(({ pid }) => pid))
  // The children are sorted by age. The foreground command is younger than the last background child, if there is one.
  const from = shell.children.findLastIndex((child) => isInBackground(shell, child)) + 1
  const awaited = new Set(shell.children.slice(from).map(({ pid }) => pid))
  // The shell still waits if it has started no new child, and one of the awaited children still runs.
  return ({ children }) => children.every(({ pid }) => known.has(pid)) && children.some(({ pid }) => awaited.has(pid))
}

/**
 * Returns a function that sends a reload signal to the programs of a task. Each call signals the programs that have not
 * got the signal yet. It returns the reason why the reload is incomplete, or `null` if it is complete.
 *
 * @param look - Returns the current processes of the task.
 */
export function createReload(
  processes: Processes,
  look: () => readonly TaskProcess[],
  signal: NodeJS.Signals,
): () => string | null {
  /** The processes that have got the signal. */
  const told = new Set<number>()
  /** For each shell among them, a check whether its trap still waits for a foreground command. */
  const deferrals = new Map<number, (later: TaskProcess) => boolean>()
  /** The processes that were running at the first call. A process that starts later reads the new files anyway. */
  let firstPids: ReadonlySet<number> = new Set()

  /** Reads the process tree again, because a shell may have started its next command just before the signal arrived. */
  const readToldShells = (): readonly TaskProcess[] =>
    flatten(look()).filter(({ pid, kind }) => kind === 'shell' && told.has(pid))
  const hasMissedReload = ({ pid }: TaskProcess): boolean => firstPids.has(pid) && !told.has(pid)
  const isTrapDeferred = (shell: TaskProcess): boolean =>
    deferrals.get(shell.pid)?.(shell) === true && !isInWait(processes, shell)

  return () => {
    const trees = look()
    if (firstPids.size === 0) firstPids = new Set(flatten(trees).map(({ pid }) => pid))
    const { receivers, unreached } = audienceOf(trees, signal)
    for (const { pid } of receivers.filter((receiver) => !told.has(receiver.pid))) {
      sendSignal(processes, pid, signal)
      told.add(pid)
    }
    const shells = receivers.some(({ kind }) => kind === 'shell') ? readToldShells() : []
    for (const shell of shells) if (!deferrals.has(shell.pid)) deferrals.set(shell.pid, deferralOf(shell))

    if (told.size === 0) return `no program of the task handles the signal ${signal}`
    if (unreached.some(hasMissedReload)) return `one of the programs of the task does not handle the signal ${signal}`
    if (shells.some(isTrapDeferred))
      return `a shell of the task runs its trap for ${signal} only after its present command; use COMMAND & wait`
    return null
  }
}

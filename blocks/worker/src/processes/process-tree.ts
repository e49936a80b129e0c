// Reads the processes of a task from `/proc` as a tree, and tells programs from wrappers such as a shell or `npm`.

import { readdirSync } from 'node:fs'
import { constants } from 'node:os'
import { basename } from 'node:path'
import { blocksSignal, handlesSignal, ignoresSignal, parseProcessorTicks } from '@leastwise/secrets/linux/proc-text.ts'
import type { IsolationLevel } from '../isolation/isolation-capabilities.ts'
import { RESET_SIGNALS } from '../isolation/isolation-script.ts'
import { childrenOf, type Processes } from './task-processes.ts'

/** Identifies a running task by the process that the worker has started for it, and by its isolation level. */
export interface TaskRoot {
  readonly pid: number
  readonly level: IsolationLevel
}

/** A process of a task. */
export interface TaskProcess {
  readonly pid: number
  /** The arguments of the process's command line, including the program. */
  readonly words: readonly string[]
  /** A shell and a package manager are wrappers: they start the program, and wait for it. */
  readonly kind: 'package-manager' | 'program' | 'shell'
  readonly handles: (signal: NodeJS.Signals) => boolean
  readonly ignores: (signal: NodeJS.Signals) => boolean
  /** Whether the process blocks the signal for longer than the start of a child or a thread takes. */
  readonly keepsBlocked: (signal: NodeJS.Signals) => boolean
  /** Whether the process may be between fork and exec. Its signal handlers can still be those of its parent. */
  readonly mayBeStarting: boolean
  /** The child processes, oldest first. */
  readonly children: readonly TaskProcess[]
}

const SHELL = /^-?(?:a|ba|da|k|mk|z)?sh$/
const PACKAGE_MANAGER = /^(?:corepack|np[mx]|pnp[mx]|yarn)(?:-cli|-[\d.]+)?(?:\.[cm]?js)?$/
/** Processes at a greater depth in the tree are ignored. They end together with their task. */
const MAX_DEPTH = 64
/** A process with this much processor time is not between fork and exec. It is a subshell that does its own work. */
const MAX_START_TICKS = 5

function kindOf([first = '', second = '']: readonly string[]): TaskProcess['kind'] {
  const name = basename(first)
  if (SHELL.test(name) || (name === 'busybox' && SHELL.test(second))) return 'shell'
  // npm replaces its command line by a title, such as "npm start".
  if (PACKAGE_MANAGER.test(name) || /^npm(?: |$)/.test(first)) return 'package-manager'
  const isRunner = name === 'node' && (/^--run(?:=|$)/.test(second) || PACKAGE_MANAGER.test(basename(second)))
  return isRunner ? 'package-manager' : 'program'
}

/** Returns the children of all threads. The kernel lists a child only under the thread that started it. */
function childrenOfAllThreads(processes: Processes, pid: number): readonly number[] {
  try {
    return readdirSync(`/proc/${pid}/task`).flatMap((thread) => childrenOf(processes, pid, Number(thread)))
  } catch {
    // The process has ended.
    return []
  }
}

const isAsleep = (status: string): boolean => /^State:\s+S/m.test(status)

/** A running process blocks all signals, even SIGVTALRM, for the moment in which it starts a child or a thread. */
function isKeptBlocked(status: string, signal: NodeJS.Signals): boolean {
  const mayBeBrief = blocksSignal(status, constants.signals.SIGVTALRM) && !isAsleep(status)
  return !mayBeBrief && blocksSignal(status, constants.signals[signal])
}

function treesOf(
  processes: Processes,
  pids: readonly number[],
  depth: number,
  parentLine = '',
): readonly TaskProcess[] {
  return pids.flatMap((pid) => {
    // Read the children before the status. Otherwise a shell could seem to lack a trap that its child has inherited.
    const childPids = depth < MAX_DEPTH ? childrenOfAllThreads(processes, pid) : []
    // Read the command line before the status. Otherwise a process that calls exec in between could show its new name
    // with its old signal handlers.
    const line = processes.read(pid, 'cmdline')
    const status = processes.read(pid, 'status')
    if (status === null || line === null || /^State:\s+[ZX]/m.test(status)) return []
    const words = line.split('\0')
    const children = treesOf(processes, childPids, depth + 1, line)
    // The command line is that of the parent until exec, and it is empty during exec.
    const mayBeStarting =
      [parentLine, ''].includes(line) &&
      childPids.length === 0 &&
      !isAsleep(status) &&
      parseProcessorTicks(processes.read(pid, 'stat') ?? '') < MAX_START_TICKS
    const handles = (signal: NodeJS.Signals): boolean => handlesSignal(status, constants.signals[signal])
    const ignores = (signal: NodeJS.Signals): boolean => ignoresSignal(status, constants.signals[signal])
    const keepsBlocked = (signal: NodeJS.Signals): boolean => isKeptBlocked(status, signal)
    return [{ pid, words, kind: kindOf(words), handles, ignores, keepsBlocked, mayBeStarting, children }]
  })
}

/**
 * Returns the current process trees of a task, without the two helper processes that set up its namespaces. The result
 * is empty while that setup is running.
 */
export function programsOf(processes: Processes, { pid, level }: TaskRoot): readonly TaskProcess[] {
  const trees = treesOf(processes, [pid], 0)
  if (level !== 'namespace') return trees
  // The started process is `unshare`, and its child is the shell that is process 1 of the namespace.
  const first = trees[0]?.children[0]
  // That shell runs a script of `isolation-script.ts`, which sets its traps, also on SIGUSR2, when the mounts are done.
  if (first?.handles('SIGUSR2') !== true) return []
  // Two kinds of child are not the program yet. One has not called exec, and so has the shell's command line and traps.
  // The other is `env` with the option `RESET_SIGNALS`, which still ignores some signals.
  return first.children.filter(({ words }) => words.join('\0') !== first.words.join('\0') && words[1] !== RESET_SIGNALS)
}

/** Returns all processes of these trees as one list, with each parent before its children. */
export const flatten = (trees: readonly TaskProcess[]): readonly TaskProcess[] =>
  trees.flatMap((tree) => [tree, ...flatten(tree.children)])

import { parseExitCode, parseProcessStat, showsExitCode } from '../proc-text.ts'
import { flatten, programsOf, type TaskProcess, type TaskRoot } from './process-tree.ts'
import { type Processes, sendSignal, startOf, until } from './task-processes.ts'

interface TerminateOptions {
  /** Whether the task has ended. Its numbers may then be those of other processes. */
  readonly isOver: () => boolean
  /** Gets the exit code of a program that has ended behind a wrapper. */
  readonly onExit: (code: number) => void
}

/** A wrapper that has not stopped after so many looks is not waited for. */
const MAX_LOOKS = 10

const hasHandler = (trees: readonly TaskProcess[]): boolean => flatten(trees).some(({ handles }) => handles('SIGTERM'))

/** Whether SIGTERM would end a process while a program below it stops gracefully. That program would then be killed. */
const isWrapper = ({ kind, handles, children }: TaskProcess): boolean =>
  (kind !== 'program' || !handles('SIGTERM')) && hasHandler(children)

/** Signals a process only while its number has not passed to another one. */
function handleOf(processes: Processes, pid: number) {
  const startedAt = startOf(processes, pid)
  const stat = (): string => processes.read(pid, 'stat') ?? ''
  const lives = (): boolean => startedAt !== null && startOf(processes, pid) === startedAt
  const isReadable = showsExitCode(stat())
  return {
    lives,
    send: (signal: NodeJS.Signals): void => {
      if (lives()) sendSignal(processes, pid, signal)
    },
    runs: (): boolean => lives() && parseProcessStat(stat()).state !== 'T',
    exitCode: (): number | null => (isReadable ? parseExitCode(stat()) : null),
  }
}

/**
 * Sends SIGTERM to a process and to all below it. A wrapper is stopped until the programs below it have ended. So it
 * neither ends the task early nor starts its next command, and the exit codes of its children can still be read.
 */
async function terminateTree(processes: Processes, tree: TaskProcess, options: TerminateOptions): Promise<void> {
  if (options.isOver()) return
  const own = handleOf(processes, tree.pid)
  if (!isWrapper(tree)) {
    for (const { pid } of flatten([tree])) handleOf(processes, pid).send('SIGTERM')
    return
  }
  own.send('SIGSTOP')
  try {
    let looks = 0
    await until(processes, () => (looks += 1) > MAX_LOOKS || !own.runs())
    const awaited = tree.children.filter((child) => hasHandler([child])).map(({ pid }) => handleOf(processes, pid))
    await terminateTrees(processes, tree.children, options)
    await until(processes, () => options.isOver() || !awaited.some(({ lives }) => lives()))
    const codes = awaited.flatMap(({ exitCode }) => exitCode() ?? [])
    const code = Math.max(...codes)
    // A helper that ends well says nothing about a program beside it that the signal has ended.
    if (codes.length === (code === 0 ? tree.children : awaited).length) options.onExit(code)
  } finally {
    own.send('SIGTERM')
    own.send('SIGCONT')
  }
}

/** A fault in one tree does not keep the signal from the others. */
async function terminateTrees(
  processes: Processes,
  trees: readonly TaskProcess[],
  options: TerminateOptions,
): Promise<void> {
  await Promise.allSettled(
    trees.map(async (tree) => {
      await terminateTree(processes, tree, options)
    }),
  )
}

/** Asks every process of a task to end. Never rejects: SIGKILL ends a process that could not be asked. */
export async function terminate(processes: Processes, root: TaskRoot, options: TerminateOptions): Promise<void> {
  try {
    let trees: readonly TaskProcess[] = []
    if (processes.read(root.pid, `task/${root.pid}/children`) !== null)
      await until(processes, () => options.isOver() || (trees = programsOf(processes, root)).length > 0)
    if (options.isOver()) return
    // Without a list of children, as on a Mac, the process group is all that can be reached.
    if (trees.length === 0) sendSignal(processes, root.pid, 'SIGTERM', 'group')
    await terminateTrees(processes, trees, options)
  } catch {
    // The caller's SIGKILL follows.
  }
}

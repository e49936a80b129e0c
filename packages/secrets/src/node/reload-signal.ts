import { closeSync, constants, fstatSync, openSync, readSync } from 'node:fs'
import type { TaskProcess } from './process-tree.ts'
import { type Processes, sendSignal } from './task-processes.ts'

/** A trap is looked for in so much of a script. */
const MAX_SCRIPT_BYTES = 65_536
/** The descriptors under which bash and dash keep their script open. */
const SCRIPT_DESCRIPTORS = [255, 10]

function readScript(pid: number, descriptor: number): string {
  try {
    const file = openSync(
      `/proc/${pid}/fd/${descriptor}`,
      constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOCTTY,
    )
    try {
      if (!fstatSync(file).isFile()) return ''
      const bytes = Buffer.alloc(MAX_SCRIPT_BYTES)
      return bytes.toString('latin1', 0, readSync(file, bytes))
    } finally {
      closeSync(file)
    }
  } catch {
    // The shell has no script file, or this process may not read it.
    return ''
  }
}

/** Whether the text of a shell has a trap for the signal that is not also one for its end. */
function hasReloadTrap({ pid, words }: TaskProcess, signal: NodeJS.Signals): boolean {
  const text = [...words, ...SCRIPT_DESCRIPTORS.map((descriptor) => readScript(pid, descriptor))].join('\n')
  return [...text.matchAll(/^[ \t]*#.*|\btrap +(?:-- +)?(?:'[^']*'|"[^"]*"|[^\s'";]+)([ \t\w]*)/gm)].some(
    ([, list = '']) => {
      const names = list.toUpperCase().replaceAll('SIG', '').trim().split(/\s+/)
      const isNamed = names.includes(signal.slice('SIG'.length)) || (signal === 'SIGHUP' && names.includes('1'))
      return isNamed && !names.some((name) => ['0', '15', 'EXIT', 'TERM'].includes(name))
    },
  )
}

/**
 * Whether a shell reloads on a signal. Many shells handle it together with SIGTERM, only to clean up before they end.
 * Bash does so for every signal once it has a trap on EXIT.
 */
const reloads = (shell: TaskProcess, signal: NodeJS.Signals): boolean =>
  shell.handles(signal) && (!shell.handles('SIGTERM') || hasReloadTrap(shell, signal))

/** The uppermost programs that handle a signal. A shell is one only if no program below it is. */
function receiversOf(trees: readonly TaskProcess[], signal: NodeJS.Signals): readonly TaskProcess[] {
  return trees.flatMap((process) => {
    if (process.kind === 'program' && process.handles(signal)) return [process]
    const below = receiversOf(process.children, signal)
    // A subshell that was just forked still shows the traps of its parent, and does not run them.
    const isFork = ({ words }: TaskProcess): boolean => words.join('\0') === process.words.join('\0')
    return below.every(isFork) && process.kind === 'shell' && reloads(process, signal) ? [process] : below
  })
}

/**
 * Signals the programs that handle a signal, and no other process: most signals end one that does not expect them.
 *
 * @returns whether it was sent.
 */
export function tellPrograms(processes: Processes, trees: readonly TaskProcess[], signal: NodeJS.Signals): boolean {
  const receivers = receiversOf(trees, signal)
  for (const { pid } of receivers) sendSignal(processes, pid, signal)
  return receivers.length > 0
}

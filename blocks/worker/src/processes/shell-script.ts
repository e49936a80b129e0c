// Reads the script of a running shell, to predict what the shell does on a signal. The kernel shows only that a shell
// catches a signal, and not whether its trap reloads or exits.
//
// It also tells whether the shell has started a child in the background. Both answers are guesses from patterns in the
// text, because the script is not parsed.

import { closeSync, constants, fstatSync, openSync, readSync } from 'node:fs'
import { basename } from 'node:path'
import { flatten, type TaskProcess } from './process-tree.ts'

/** Only this many bytes of a script are read. */
const MAX_SCRIPT_BYTES = 65_536
/** The file descriptors on which bash (255) and dash (10) keep their script open. */
const SCRIPT_DESCRIPTORS = [255, 10]
/** Matches `trap ACTION SIGNALS`. The third group matches if a variable follows the names of the signals. */
const TRAP = /\btrap +(?:-- +)?('[^']*'|"[^"]*"|[^\s'";]+)([ \t\w]*)("?\$)?/g
/** A trap with one of these names runs when the shell exits. */
const EXIT_NAMES = ['0', 'EXIT']
/** These signals ask the shell to end. */
const STOP_NAMES = ['2', '15', 'INT', 'TERM']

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

/** Returns the arguments of a shell and the text of its script file, without comment lines. */
const scriptOf = ({ pid, words }: TaskProcess): string =>
  [...words, ...SCRIPT_DESCRIPTORS.map((descriptor) => readScript(pid, descriptor))]
    .join('\n')
    .replace(/^[ \t]*#.*/gm, '')

/** Returns the traps in a shell's script, except for the traps that belong to a subshell or to a child shell. */
function ownTraps(shell: TaskProcess): readonly RegExpMatchArray[] {
  const script = scriptOf(shell)
  const traps = [...script.matchAll(TRAP)]
  // `trapOf` is asked only about a signal that the shell catches. Some shells catch every signal, even without a trap
  // for it. A shell that does not catch SIGTERM is not one of those, so it must have set a trap itself.
  if (!shell.handles('SIGTERM')) return traps
  // A trap in the command line of a child shell, or directly after `(`, is not that of this shell.
  const lines = flatten(shell.children).map(({ words }) => words.join('\n'))
  const childCommands = lines.filter((line) => line !== shell.words.join('\n')).join('\n')
  const followsParenthesis = (index: number): boolean => /\(\s*$/.test(script.slice(Math.max(0, index - 80), index))
  return traps.filter(({ 0: trap, index }) => !childCommands.includes(trap) && !followsParenthesis(index))
}

/** Whether a trap's action, or the function that it names, ends the shell or its programs. */
function cleansUp(shell: TaskProcess, action: string): boolean {
  // A single word is taken for the name of a function, except for two built-in commands.
  const isFunction = /^\w+$/.test(action) && !['exit', 'true'].includes(action)
  const definition = isFunction ? new RegExp(`\\b${action}\\s*(?:\\(\\))?\\s*\\{[^]*?[;\\s]\\}`) : null
  // If the script does not contain the function's definition, assume that the function cleans up.
  const body = definition === null ? action : (definition.exec(scriptOf(shell))?.[0] ?? 'exit')
  // A `kill` with SIGHUP (1), SIGUSR1 or SIGUSR2 only passes a reload on, so it does not count.
  return /\bexit\b|\bkill\b(?! +-(?:s +)?(?:SIG)?(?:HUP|USR|1\b))/.test(body)
}

/** One `trap` command of a script. */
interface Trap {
  /** The command that the trap runs, without its quotes. */
  readonly action: string
  /** The signals, in upper case and without `SIG`. */
  readonly names: readonly string[]
  /** Whether a variable names further signals. */
  readonly hasVariable: boolean
}

const toTrap = ([, action = '', list = '', variable]: RegExpMatchArray): Trap => ({
  action: action.replace(/^['"]|['"]$/g, '').trim(),
  names: list.toUpperCase().replaceAll('SIG', '').trim().split(/\s+/),
  hasVariable: variable !== undefined,
})

/** Returns the names of a signal in a {@link Trap}. A script may also name SIGHUP by its number. */
const namesOf = (signal: NodeJS.Signals): readonly string[] =>
  signal === 'SIGHUP' ? ['HUP', '1'] : [signal.slice('SIG'.length)]

/** Returns the actions of the traps that have one of these names. */
function actionsFor(traps: readonly Trap[], wanted: readonly string[]): ReadonlySet<string> {
  const matching = traps.filter(({ names }) => wanted.some((name) => names.includes(name)))
  return new Set(matching.map(({ action }) => action))
}

const hasExitCommand = (action: string): boolean => /(?:^|[;\n])\s*exit\b/.test(action)

/**
 * Reads the script of a shell to find out how it reacts to a signal. Returns `null` if it shows no trap for it.
 *
 * - `reload`: The shell has a trap for this signal alone, and keeps running.
 * - `may-end`: The trap has `exit`, or it also handles a signal that asks the shell to end.
 * - `end`: The signal cannot cause a reload, because the trap cleans up, or ignores or resets the signal.
 */
export function trapOf(shell: TaskProcess, signal: NodeJS.Signals): 'end' | 'may-end' | 'reload' | null {
  const traps = ownTraps(shell).map(toTrap)
  const namedActions = [...actionsFor(traps, namesOf(signal))]
  // A trap whose signals are in a variable, as in a loop, may be for any signal. It counts if no trap names this one.
  const variableTraps = namedActions.length > 0 ? [] : traps.filter(({ hasVariable }) => hasVariable)
  const possibleActions = variableTraps.map(({ action }) => action)
  const allActions = [...namedActions, ...possibleActions]
  if (allActions.length === 0) return null

  // An action that also runs at the exit is a clean-up. An empty action ignores the signal, and `-` resets it.
  const exitActions = actionsFor(traps, EXIT_NAMES)
  const actions = allActions.filter((action) => !exitActions.has(action) && !/^-?$/.test(action))
  // An action that may also run at a request to stop does not prove a reload.
  const stopActions = new Set([...actionsFor(traps, STOP_NAMES), ...possibleActions])
  const reloadActions = actions.filter((action) => !stopActions.has(action))
  // If `actions` is empty, each trap was a clean-up, or has ignored or reset the signal. The result is then `end`.
  if (reloadActions.length === 0) return actions.every((action) => cleansUp(shell, action)) ? 'end' : 'may-end'
  return reloadActions.some(hasExitCommand) ? 'may-end' : 'reload'
}

const wordsOf = (text: string): readonly string[] => text.split(/[\s"':]+/).map((word) => basename(word))

/** Returns the words by which a script may name a child: its program and first argument. A subshell has none. */
function commandNamesOf(child: TaskProcess, shell: TaskProcess): readonly string[] {
  const isSubshell = child.words.join('\0') === shell.words.join('\0')
  return isSubshell ? [] : wordsOf(child.words.slice(0, 2).join(' ')).filter((word) => /^\w/.test(word))
}

/** Whether a command has one of these names. A command that begins with a variable could start any program. */
const couldStart = (command: string, names: readonly string[]): boolean =>
  /^\s*"?\$/.test(command) || wordsOf(command).some((word) => names.includes(word))

/** Whether the script of a shell uses `wait`, and shows that the shell has started this child with `&`. */
function showsBackground(shell: TaskProcess, child: TaskProcess): boolean {
  // This removes line continuations, and each `&` that starts no background command, as in `&&` and `2>&1`.
  const script = scriptOf(shell).replace(/\\\n|&&|\|\||[<>]&|&>/g, ' ')
  // The text also has the shell's own arguments, such as `sh` and `-c`. Those are left out.
  const commands = script.split(/(?<=[\n;&])/).filter((command) => !shell.words.includes(command.trim()))
  const background = commands.filter((command) => command.endsWith('&'))
  if (background.length === 0 || !/\bwait\b/.test(script)) return false
  const names = commandNamesOf(child, shell)

  // If the script starts this program with `&` at least as often as it runs, each such child is in the background.
  const backgroundStarts = background.filter(
    (command) => names.length > 0 && names.every((name) => wordsOf(command).includes(name)),
  )
  const runningCopies = shell.children.filter(({ words }) => words[0] === child.words[0])
  if (backgroundStarts.length >= runningCopies.length) return true

  // The child's name may differ from its command. It then counts as background only if the background commands explain
  // all children, and no foreground command could be this child. Each part of a pipeline is one process.
  const backgroundProcessCount = background.join('|').split('|').length
  const foreground = commands.filter((command) => !command.endsWith('&'))
  return shell.children.length <= backgroundProcessCount && !foreground.some((command) => couldStart(command, names))
}

/** Whether a shell has started a child with `&`. False if that is not known. */
export function isInBackground(shell: TaskProcess, child: TaskProcess): boolean {
  // A shell starts a background child with SIGINT and SIGQUIT ignored.
  if ((['SIGINT', 'SIGQUIT'] as const).some((signal) => child.ignores(signal) && !shell.ignores(signal))) return true
  // That test fails if the shell ignores these signals too, as it does in a namespace. It also fails if the program
  // resets them, as Node does. In these cases, read the script.
  return (shell.ignores('SIGINT') || child.handles('SIGINT')) && showsBackground(shell, child)
}

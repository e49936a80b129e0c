import { keepDebuggerShut } from '@leastwise/contract'
import { enableCompileCache } from './compile-cache.ts'
import { keepSharedStreamsBlocking } from './output/shared-streams.ts'
import { hasTerminalAlone, keepTerminalModesAtExit } from './output/terminal-modes.ts'
import { stopProcessOneAtSignals } from './processes/early-stop.ts'

/** The commands that run until they are stopped. */
const LONG_RUNNING_COMMANDS: readonly string[] = ['manager', 'run', 'worker']
/** How long a stopped manager or worker waits until its last output has been read. */
const OUTPUT_FLUSH_TIMEOUT_MS = 2000

/** Runs the command line of this process. */
export async function start(): Promise<void> {
  keepDebuggerShut()
  const [, , ...args] = process.argv
  stopProcessOneAtSignals(args[0] === 'run')
  // An earlier task may have put its own cache into a shared directory, for example by replacing a link.
  if (!(args.includes('worker') && args.some((word) => /^--share(?:=|$)/.test(word)))) enableCompileCache()
  if (args[0] === 'run') keepSharedStreamsBlocking()
  // A write error must not end the process. Code that awaits a write gets the error, and a manager or worker continues
  // even if its output is not read.
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined)
  // The program of `run` may die while it has switched the echo off.
  const mayRestoreModes = args[0] === 'run' && hasTerminalAlone()
  // The command's code is imported only after the Node.js inspector is closed. The import is slow, and the inspector
  // must not stay open for that long.
  const { runCommandLine } = await import('./command-line.ts')
  process.exitCode = await runCommandLine(args)
  keepTerminalModesAtExit(mayRestoreModes)
  if (LONG_RUNNING_COMMANDS.includes(args[0] ?? ''))
    setTimeout(() => {
      process.exit()
    }, OUTPUT_FLUSH_TIMEOUT_MS).unref()
}

import type { Profile } from './cli/profile.ts'
import { keepDebuggerShut } from './system/debugger.ts'

/** Those that run until they are stopped. */
const SERVERS: readonly string[] = ['manager', 'worker']
/** How long one that has stopped waits for somebody who reads what it printed last. */
const LONGEST_READ_MS = 2000

/** Carries out what the command line of this process says. */
export async function start(command: Profile['command']): Promise<void> {
  keepDebuggerShut()
  // Whoever waits for a write is told of its failure; a process goes on although nobody reads what it announces.
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined)
  // Not before: what it brings along takes its time.
  const { run } = await import('./cli/command-line.ts')
  const [, , ...args] = process.argv
  process.exitCode = await run(command, args)
  if (SERVERS.includes(args[0] ?? ''))
    setTimeout(() => {
      process.exit()
    }, LONGEST_READ_MS).unref()
}

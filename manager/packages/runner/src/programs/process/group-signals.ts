// Finds out whether a program has got a signal already, as after Ctrl-C, so that its parent does not send it a second
// time.

import { spawn } from 'node:child_process'
import { withoutPrototype } from '@leastwise/base'

/** Tells a signal for this process alone from a signal for its whole process group, as Ctrl-C sends it. */
export interface GroupSignals {
  /** Call it once for each signal that this process receives. */
  readonly hasReachedGroup: (name: NodeJS.Signals) => Promise<boolean>
  readonly close: () => void
}

/**
 * Starts a probe: a shell in this process group that only waits for a line. The returned function ends the shell, and
 * tells whether a signal had ended it before. `ulimit` keeps SIGQUIT from leaving a core dump.
 */
function startProbe(sh: string): () => Promise<boolean> {
  const probe = spawn(sh, ['-c', 'ulimit -c 0; read -r line'], {
    stdio: ['pipe', 'ignore', 'ignore'],
    env: withoutPrototype({}),
  })
  const wasSignalled = new Promise<boolean>((resolve) => {
    probe.once('exit', (code) => resolve(code !== 0)).once('error', () => resolve(false))
  })
  probe.stdin.on('error', () => undefined)
  return async () => {
    probe.stdin.end('\n')
    return await wasSignalled
  }
}

/**
 * Node does not tell who has sent a signal. So a second process of the group shows whether it has got the signal too.
 *
 * @param sh - The path of a shell. Without one, SIGINT and SIGQUIT are assumed to come from the terminal.
 */
export function watchGroupSignals(sh: string | null): GroupSignals {
  let ask = sh === null ? null : startProbe(sh)
  return {
    hasReachedGroup: async (name) => {
      // A terminal sends this signal to the whole group. It ends no shell, so a probe could not show it.
      if (name === 'SIGWINCH') return true
      if (sh === null || ask === null) return name === 'SIGINT' || name === 'SIGQUIT'
      // A probe answers only once, so a new one waits for the next signal.
      const former = ask
      ask = startProbe(sh)
      return await former()
    },
    close: () => void ask?.(),
  }
}

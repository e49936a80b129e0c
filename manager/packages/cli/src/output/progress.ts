import { setTimeout as pause } from 'node:timers/promises'
import { escapeAnswerStrings } from '@leastwise/contract'
import { type RemoteManager, sendCall } from '@leastwise/operator'
import type { CommandProgress } from '../flags/command.ts'

const PROGRESS_INTERVAL_MS = 1000

/** Asks for the progress of a waiting command each second, and prints each new line, until the result is disposed. */
export function reportProgress(
  target: string | RemoteManager,
  progress: CommandProgress | undefined,
  print: (line: string) => void,
): Disposable {
  const over = new AbortController()
  const { signal } = over
  const run = async ({ call, show }: CommandProgress): Promise<void> => {
    for (let last: string | null = null; ;) {
      await pause(PROGRESS_INTERVAL_MS, undefined, { signal })
      // The command itself reports a manager that does not answer.
      const answer = await sendCall<object>(target, call, signal).catch(() => null)
      const line = answer === null || signal.aborted ? null : show(escapeAnswerStrings(answer) as never)
      if (line !== null && line !== last) print(line)
      last = line ?? last
    }
  }
  if (progress !== undefined) run(progress).catch(() => undefined)
  return {
    [Symbol.dispose]: () => {
      over.abort()
    },
  }
}

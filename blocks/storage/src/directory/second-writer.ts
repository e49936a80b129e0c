// Warns that a save replaces what another process has written. It is for calls that must not refuse that, because
// released applications rely on them.

import { emitWarning } from '@leastwise/base/node/warning.ts'

const warnedPaths = new Set<string>()

/** Warns once for each path. `effect` says what is lost, or what can go wrong. */
export function warnOfSecondWriter(path: string, effect: string): void {
  if (warnedPaths.has(path)) return
  warnedPaths.add(path)
  emitWarning(`another process has also written ${path}, so ${effect}; give each process its own file`, {
    code: 'LEASTWISE_SECOND_WRITER',
  })
}

// The checks of a decider guess, so they warn and refuse nothing.

import { emitWarning } from '@leastwise/base/node/warning.ts'

/** The messages that this process has given. */
export const givenDeciderWarnings: Set<string> = /* @__PURE__ */ new Set<string>()

/** Gives each message once in a process. */
export function warnOfDecider(message: string): void {
  if (givenDeciderWarnings.has(message)) return
  givenDeciderWarnings.add(message)
  emitWarning(message, { code: 'LEASTWISE_UNCHECKED' })
}

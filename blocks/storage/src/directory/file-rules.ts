import { emitWarning } from '@leastwise/base/node/warning.ts'

const emittedWarnings = new Set<string>()

/** Emits a process warning about permissions that this process cannot change. Each message is emitted once. */
export function warnOfPermissions(message: string): void {
  if (emittedWarnings.has(message)) return
  emittedWarnings.add(message)
  emitWarning(message, { code: 'LEASTWISE_PERMISSIONS' })
}

/** Later messages are dropped, so that messages which quote a caller's input cannot fill the memory. */
const MAX_DIFFERENT_WARNINGS = 1000

const emitted = new Set<string>()

/** Emits a process warning, unless this process has already emitted the same message. */
export function warnOnce(code: string, message: string): void {
  if (emitted.has(message) || emitted.size >= MAX_DIFFERENT_WARNINGS) return
  emitted.add(message)
  process.emitWarning(message, { code })
}

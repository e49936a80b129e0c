import { onTestFinished, vi } from 'vitest'
import { givenDeciderWarnings } from '../../blocks/log/src/app-state/decider-warnings.ts'

/** Collects the messages of the process's warnings until the end of the test. With `code`, it returns only those. */
export function collectWarnings(code = 'LEASTWISE_'): () => string[] {
  // Test files share a process, which gives some warnings only once.
  givenDeciderWarnings.clear()
  const warning = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => warning.mockRestore())
  return () =>
    warning.mock.calls
      .filter(([, options]) => JSON.stringify(options ?? '').includes(code))
      .map(([message]) => String(message))
}

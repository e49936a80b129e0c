import type { ReadyStore } from 'leastwise/stores'
import { expect } from 'vitest'
import { collectWarnings } from '../../support/warnings.ts'

/** Expects a warning with this text from the first call of a store, and returns the warnings. */
export async function expectWarning(store: ReadyStore, text: string | RegExp): Promise<string> {
  const warnings = collectWarnings()
  await store.read('a', 0)
  await expect.poll(() => warnings().join('\n'), { timeout: 60_000 }).toMatch(text)
  return warnings().join('\n')
}

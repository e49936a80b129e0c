import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { onTestFinished } from 'vitest'

/** Replaces a function of `node:fs` until the test ends. `real` makes the original call, with its arguments. */
export function fakeFs(
  name: keyof typeof fs & `${string}Sync`,
  fake: (path: unknown, real: () => unknown) => unknown,
): void {
  const original = fs[name] as (...given: unknown[]) => unknown
  const install = (call: typeof original): void => {
    Object.assign(fs, { [name]: call })
    syncBuiltinESMExports()
  }
  install((...given) => fake(given[0], () => original(...given)))
  onTestFinished(() => install(original))
}

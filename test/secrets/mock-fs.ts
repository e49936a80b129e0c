import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { onTestFinished } from 'vitest'

type SyncName = Extract<keyof typeof fs, `${string}Sync`>
type ResultOf<Name extends SyncName> = NonNullable<ReturnType<(typeof fs)[Name]>>

/** Replaces the result of a function of `node:fs` for some paths, until the test ends or the returned function is called. */
export function mockFs<Name extends SyncName>(
  name: Name,
  paths: RegExp | string,
  answer: (real: () => ResultOf<Name>, path: string) => unknown,
): () => void {
  const original = fs[name] as (...given: unknown[]) => ResultOf<Name>
  const use = (replacement: unknown): void => {
    Object.assign(fs, { [name]: replacement })
    syncBuiltinESMExports()
  }
  use((...given: unknown[]) => {
    const [path, real] = [String(given[0]), () => original(...given)]
    return (typeof paths === 'string' ? path === paths : paths.test(path)) ? answer(real, path) : real()
  })
  const restore = (): void => use(original)
  onTestFinished(restore)
  return restore
}

export const failWith = (code: string) => (): never => {
  throw Object.assign(new Error(code), { code, errno: -1, syscall: 'mock' })
}

/** With a check switched off, a sweep could wipe the secrets of other programs on this machine. */
export function hideOtherRoots(): void {
  mockFs('readdirSync', /^\/(dev\/shm|run\/user(\/\d+)?)$/, () => [])
}

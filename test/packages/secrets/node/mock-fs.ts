import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { onTestFinished, vi } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'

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

/** Imitates a system without the list of mounts until the test ends. Returns its temporary directory. */
export function imitate(system: NodeJS.Platform): string {
  const [{ platform }, directory] = [process, tempDir()]
  Object.defineProperty(process, 'platform', { value: system })
  vi.stubEnv('TMPDIR', directory)
  mockFs('existsSync', '/proc/self/mountinfo', () => false)
  hideOtherRoots()
  onTestFinished(() => {
    Object.defineProperty(process, 'platform', { value: platform })
    vi.unstubAllEnvs()
  })
  return directory
}

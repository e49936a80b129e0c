import childProcess, { type SpawnOptions } from 'node:child_process'
import { syncBuiltinESMExports } from 'node:module'
import { onTestFinished } from 'vitest'

/**
 * Makes the first wrapper of a task fail, as it does when the quota of keys is used up. With `word`, only a command
 * with that argument fails, so the probe of the machine still passes.
 */
export function breakWrapper(code: number, word = '--no-new-privs'): () => void {
  const { spawn } = childProcess
  const use = (replacement: unknown): void => {
    Object.assign(childProcess, { spawn: replacement })
    syncBuiltinESMExports()
  }
  use((command: string, args?: readonly string[], options: SpawnOptions = {}) =>
    args?.includes(word) === true
      ? spawn('/bin/sh', ['-c', `echo no keyring >&2; exit ${code}`], options)
      : spawn(command, args ?? [], options),
  )
  const repair = (): void => use(spawn)
  onTestFinished(repair)
  return repair
}

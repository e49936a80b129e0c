// Lets a scenario watch the calls of `node:fs/promises`, and make them fail.

import fsPromises from 'node:fs/promises'
import { replaceBuiltin } from './scenario.ts'

const WATCHED_CALLS = [
  'chmod',
  'link',
  'mkdir',
  'open',
  'readdir',
  'readFile',
  'readlink',
  'rename',
  'rm',
  'truncate',
  'unlink',
  'writeFile',
] as const

export const systemError = (code: string): Error => Object.assign(new Error(`a planted ${code}`), { code })

/** Calls `beforeCall` with a text such as `rename FROM TO`. If it throws, the call fails, and has no effect. */
export function watchFileCalls(beforeCall: (call: string) => void): Disposable {
  const replacements = WATCHED_CALLS.map((name) => {
    const original = fsPromises[name] as (...given: unknown[]) => Promise<unknown>
    const pathCount = name === 'link' || name === 'rename' ? 2 : 1
    return replaceBuiltin(fsPromises, name, async (...given: unknown[]) => {
      beforeCall([name, ...given.slice(0, pathCount)].join(' '))
      return await original(...given)
    })
  })
  return {
    [Symbol.dispose]: () => {
      for (const replacement of replacements) replacement[Symbol.dispose]()
    },
  }
}

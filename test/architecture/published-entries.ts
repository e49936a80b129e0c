// `lru-cache` publishes each key and value on a diagnostics channel, which a host may log.
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { basename } from 'node:path'
import { inspect } from 'node:util'
import { onTestFinished } from 'vitest'
import { inPackages, PACKAGES, pathsBelow, readText } from './repository.ts'

const CHANNEL = 'lru-cache:metrics'
export const MARK = 'zzzzzzzz'
/** Matches the mark as text or bytes, a private key, an HTTP agent and a socket. */
const LEAK = /z{8}|(?:122,\s+){7}|(?:7a ){7}|PRIVATE KEY|(?:Private|Secret)KeyObject|(?:Agent|Socket) \{/

/** The names of the source files in these packages that create a cache. */
export const filesWithCache = (packages: readonly string[]): string[] =>
  packages
    .flatMap((name) =>
      pathsBelow(`${inPackages(name)}/src`)
        .filter((path) => path.endsWith('.ts') && readText(inPackages(name), 'src', path).includes('new LRUCache'))
        .map((path) => basename(path)),
    )
    .sort()

/** Returns what each source file has published, as the most thorough logger would print it. */
export function logChannel(): ReadonlyMap<string, string> {
  const files = filesWithCache(PACKAGES)
  const logs = new Map<string, string>()
  function log(message: unknown): void {
    const frames = new Error('published').stack!.split('\n')
    const file = frames.flatMap((frame) => files.filter((name) => frame.includes(name)))[0] ?? 'another file'
    const text = inspect(message, { depth: null, showHidden: true, customInspect: false, maxArrayLength: null })
    logs.set(file, (logs.get(file) ?? '') + text)
  }
  subscribe(CHANNEL, log)
  onTestFinished(() => void unsubscribe(CHANNEL, log))
  return logs
}

export const leakingFiles = (logs: ReadonlyMap<string, string>): string[] =>
  [...logs].filter(([, text]) => LEAK.test(text)).map(([file]) => file)

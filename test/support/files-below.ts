import { lstatSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** A running process can rename a file between a listing and its use. The walk then starts again, so it misses no file. */
export function walkLiveDirectory<T>(walk: () => T): T {
  for (let attempt = 1; ; attempt += 1)
    try {
      return walk()
    } catch (error) {
      if (attempt === 20 || (error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    }
}

/** Reads all regular files below a directory. Each name is relative to it. */
export const filesBelow = (directory: string): { name: string; bytes: Buffer }[] =>
  walkLiveDirectory(() =>
    readdirSync(directory, { recursive: true, encoding: 'utf8' })
      .filter((name) => lstatSync(join(directory, name)).isFile())
      .map((name) => ({ name, bytes: readFileSync(join(directory, name)) })),
  )

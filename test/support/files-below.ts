import { lstatSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { walkLiveDirectory } from '../../examples/sdk-demo/live-directory.ts'

/** Reads all regular files below a directory. Each name is relative to it. */
export const filesBelow = (directory: string): { name: string; bytes: Buffer }[] =>
  walkLiveDirectory(() =>
    readdirSync(directory, { recursive: true, encoding: 'utf8' })
      .filter((name) => lstatSync(join(directory, name)).isFile())
      .map((name) => ({ name, bytes: readFileSync(join(directory, name)) })),
  )

import { cpSync, lstatSync } from 'node:fs'
import { walkLiveDirectory } from '../../examples/sdk-demo/live-directory.ts'

/** Copies a directory with its modes, and without sockets. */
export function copyData(from: string, to: string): void {
  walkLiveDirectory(() => cpSync(from, to, { recursive: true, filter: (path) => !lstatSync(path).isSocket() }))
}

import { rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { diskDirectory } from '../disk-directory.ts'
import type { Area } from '../row.ts'
import { compareJoinsAndRestarts } from './joins-and-restarts.ts'
import { compareNodes } from './nodes.ts'
import { compareTasks } from './tasks.ts'
import { compareWrites } from './writes.ts'

/** This checkout beside an installed release. A peer's speed changes too much between runs to show a small regression. */
export const release: Area = async function* (effort) {
  const project = process.env['BENCH_RELEASE']
  if (project === undefined) {
    yield { job: 'this checkout', versus: 'a release', absent: 'set BENCH_RELEASE to a project that has installed it' }
    return
  }
  const entry = pathToFileURL(createRequire(resolve(project, 'package.json')).resolve('leastwise')).href
  const directory = diskDirectory()
  try {
    yield* compareJoinsAndRestarts(resolve(project, 'node_modules/.bin/leastwise'), effort)
    yield* compareNodes(entry, join(directory, 'nodes'), effort)
    yield* compareTasks(entry, join(directory, 'tasks'), effort)
    yield* compareWrites(entry, join(directory, 'writes'), effort)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

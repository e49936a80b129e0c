// Writes `dist`, which is the package `leastwise` as users install it. The field `exports` of the manifest lists the
// entry points with their sources. Only files that differ are written, and all others are removed.
//
//   node tools/build/build.mjs [manager] [types]   the JavaScript of the SDK, and these further parts
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { ENTRY_POINTS } from '../packages.mjs'
import { pathsBelow } from '../portable.mjs'
import { buildScripts, PROGRAMS } from './scripts.mjs'
import { ROOT } from './settings.mjs'

function write(files) {
  const dist = join(ROOT, 'dist')
  mkdirSync(dist, { recursive: true })
  for (const path of pathsBelow(dist)) if (/\.[jt]s$/.test(path) && !files.has(path)) rmSync(join(dist, path))
  for (const [file, text] of files) {
    const path = join(dist, file)
    if (existsSync(path) && readFileSync(path, 'utf8') === text) continue
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
  }
}

const manager = process.argv.includes('manager') ? await import('../../manager/tools/build.mjs') : null
const entries = Object.fromEntries(
  Object.entries(ENTRY_POINTS).filter(([, source]) => manager !== null || !source.startsWith('./manager/')),
)
const programs = Object.assign({}, ...Object.values(PROGRAMS))
const builds = [buildScripts({ ...(manager?.entriesBesideSdk(entries) ?? entries), ...programs })]
if (manager !== null) builds.push(manager.buildRoles())
if (process.argv.includes('types')) builds.push((await import('./types.mjs')).buildTypes(entries))
write(new Map((await Promise.all(builds)).flatMap((files) => [...files])))

// Writes the exact versions and hashes that each package was tested with into its npm-shrinkwrap.json, out of the lockfile of the
// repository: npm installs a published package with these, and takes no newer one that merely fits a range.
// Packages of ours are not among them. Their versions are exact in the manifests, and a host must have each of them once.
//
//   node tools/shrinkwrap.mjs          write them
//   node tools/shrinkwrap.mjs --check  fail if one is not current
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { PACKAGES, ROLES } from './packages.mjs'

const root = resolve(import.meta.dirname, '..')
const readJson = (...path) => JSON.parse(readFileSync(join(root, ...path), 'utf8'))
const { packages: locked } = readJson('package-lock.json')
const isOurs = (name) => name.startsWith('@leastwise/')

/** The locked entry that `from` gets when it imports `name`, as Node looks for it. */
function find(from, name) {
  for (let at = from; ; at = at.slice(0, Math.max(0, at.lastIndexOf('/')))) {
    const path = at === '' ? `node_modules/${name}` : `${at}/node_modules/${name}`
    if (locked[path] !== undefined) return path
    if (at === '') throw new Error(`the lockfile has no ${name} for ${from}`)
  }
}

function shrinkwrapOf(folder) {
  const { name, version, license, dependencies, peerDependencies, peerDependenciesMeta, engines } = readJson(
    folder,
    'package.json',
  )
  const own = { name, version, license, dependencies, engines, peerDependencies, peerDependenciesMeta }
  const found = new Map()
  const visit = (from, needed) => {
    for (const dependency of Object.keys(needed ?? {}).filter((each) => !isOurs(each))) {
      const path = find(from, dependency)
      const place = path.startsWith(`${folder}/`) ? path.slice(folder.length + 1) : path
      if (found.get(place) === locked[path]) continue
      if (found.has(place)) throw new Error(`${folder} needs two versions of ${dependency} in one place`)
      found.set(place, locked[path])
      visit(path, locked[path].dependencies)
    }
  }
  visit(folder, dependencies)
  const packages = Object.fromEntries([['', own], ...[...found].sort(([a], [b]) => (a < b ? -1 : 1))])
  return `${JSON.stringify({ name, version, lockfileVersion: 3, requires: true, packages }, null, 2)}\n`
}

for (const name of PACKAGES.filter((each) => !ROLES.includes(each))) {
  const needed = Object.keys(readJson('packages', name, 'package.json').dependencies ?? {})
  if (needed.every(isOurs)) continue
  const path = join(root, 'packages', name, 'npm-shrinkwrap.json')
  const content = shrinkwrapOf(`packages/${name}`)
  if (!process.argv.includes('--check')) {
    writeFileSync(path, content)
  } else if (!existsSync(path) || readFileSync(path, 'utf8') !== content) {
    console.error(`shrinkwrap: ${name} is not current: run node tools/shrinkwrap.mjs`)
    process.exitCode = 1
  }
}

// The versions of `billing`. Each has a folder with its own packages, because a program without root can change its
// folder, and so must not share the worker's code.
import { cpSync, existsSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { findPackageJSON } from 'node:module'
import { dirname, join } from 'node:path'
import { inData } from './settings.mjs'

export function releaseFolder(version = '') {
  if (!/^[a-z0-9]{1,20}$/.test(version)) throw new Error('a version has 1 to 20 small letters and digits, such as v2')
  return inData('releases', version)
}

export const billingTaskId = (port, version) => `billing-${port}-${version}`

export function parseBillingTaskId(taskId) {
  const [, port, version] = taskId.split('-')
  return { port, version }
}

function copyWithDependencies(name, importer, modules) {
  const target = join(modules, name)
  if (existsSync(target)) return
  const manifest = findPackageJSON(name, importer)
  cpSync(dirname(manifest), target, { recursive: true, dereference: true })
  const { dependencies = {} } = JSON.parse(readFileSync(manifest, 'utf8'))
  for (const dependency of Object.keys(dependencies)) copyWithDependencies(dependency, manifest, modules)
}

/** Copies the folder `billing`, unless the version exists. This stands for your build. */
export function buildRelease(version) {
  const folder = releaseFolder(version)
  if (existsSync(folder)) return
  const draft = `${folder}.draft`
  rmSync(draft, { recursive: true, force: true })
  cpSync(join(import.meta.dirname, 'billing'), draft, { recursive: true })

  const modules = join(draft, 'node_modules')
  copyWithDependencies('pg', import.meta.url, modules)
  const leastwise = dirname(findPackageJSON('leastwise', import.meta.url))
  for (const name of ['package.json', 'dist'])
    cpSync(join(leastwise, name), join(modules, 'leastwise', name), { recursive: true, dereference: true })
  renameSync(draft, folder)
}

// Fails if the folders of a package of the SDK import each other in a cycle. Imports of types and dynamic imports
// count. dependency-cruiser adds the imports of a folder to those of its parents, so it cannot check this.
//
//   node tools/lint/check-folders.mjs   checks the folders `packages` and `blocks` of the working directory
import { globSync, readFileSync } from 'node:fs'
import { posix } from 'node:path'
import ts from 'typescript'
import { pathsBelow, withSlashes } from '../portable.mjs'

/** The folders of these packages have cycles. */
const UNCHECKED = ['blocks/trust']
/** A list of exports names files of all folders, wherever it lies. */
const EXPORT_LIST = /\/index\.ts$/

/** For each folder, the other folders that it imports, each with one of those imports as an example. */
function readFolderImports(root) {
  const folderImports = new Map()
  for (const path of pathsBelow(root).sort()) {
    const file = posix.join(root, path)
    if (!file.endsWith('.ts') || EXPORT_LIST.test(file)) continue
    const folder = posix.dirname(file)
    const examples = folderImports.get(folder) ?? new Map()
    folderImports.set(folder, examples)
    for (const { fileName } of ts.preProcessFile(readFileSync(file, 'utf8')).importedFiles) {
      if (!fileName.startsWith('.')) continue
      const importedFolder = posix.dirname(posix.join(folder, fileName))
      if (importedFolder !== folder) examples.set(importedFolder, `${file} imports ${fileName}`)
    }
  }
  return folderImports
}

/** Returns the fewest imports that lead from a folder back to itself, or null. */
function findCycle(folderImports, start) {
  const routes = new Map([[start, []]])
  for (const [folder, route] of routes) {
    for (const [importedFolder, example] of folderImports.get(folder) ?? []) {
      if (importedFolder === start) return [...route, example]
      if (!routes.has(importedFolder)) routes.set(importedFolder, [...route, example])
    }
  }
  return null
}

for (const root of globSync('{packages,blocks}/*/src', { exclude: UNCHECKED }).map(withSlashes).sort()) {
  const folderImports = readFolderImports(root)
  for (const folder of folderImports.keys()) {
    const cycle = findCycle(folderImports, folder)
    if (cycle === null) continue
    console.error(['these imports form a cycle of folders:', ...cycle].join('\n  '))
    process.exitCode = 1
    // Otherwise each folder of the cycle would report it again.
    folderImports.delete(folder)
  }
}

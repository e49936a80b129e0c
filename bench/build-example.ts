import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'

const ROOT = resolve(import.meta.dirname, '../..')

/** Compiles a folder of `examples`, and returns the result's folder. It lies in the repository, so its imports resolve. */
export function buildExample(example: string): string {
  const sources = join(ROOT, 'examples', example)
  const folder = join(ROOT, '.leastwise/bench', example)
  mkdirSync(folder, { recursive: true })
  for (const name of readdirSync(sources)) {
    const text = readFileSync(join(sources, name), 'utf8')
    writeFileSync(join(folder, name), text)
  }
  execFileSync(process.execPath, [join(ROOT, 'node_modules/typescript-native/bin/tsc'), '-p', folder, '--noCheck'])
  return folder
}

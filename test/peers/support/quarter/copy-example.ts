import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import { expect } from 'vitest'
import { ROOT } from '../../../architecture/repository.ts'

/** Copies the programs of an example as JavaScript. */
export function copyExample(project: string, example: string): void {
  const source = join(ROOT, 'examples', example)
  mkdirSync(join(project, example))
  for (const name of readdirSync(source).filter((each) => /\.(?:ts|mjs)$/.test(each))) {
    const text = readFileSync(join(source, name), 'utf8')
    const code = name.endsWith('.ts') ? transformSync(text, { loader: 'ts' }).code : text
    const withImports = code.replaceAll(/(from "\.[\w./-]+)\.ts"/g, '$1.js"')
    writeFileSync(join(project, example, name.replace(/\.ts$/, '.js')), withImports)
  }
}

export function editFile(path: string, former: string, next: string): void {
  const text = readFileSync(path, 'utf8')
  expect(text).toContain(former)
  writeFileSync(
    path,
    text.replace(former, () => next),
  )
}

/** Changes the one call of `openCa` in a file, as a team would. The CA then takes its lifetime from `LIFETIME_MS`. */
export function takeLifetimeFromVariable(path: string): void {
  const withLifetime = '(options) => openCa({ ...options, lifetimeMs: Number(process.env.LIFETIME_MS) })'
  editFile(path, 'await openCa(', `await (${withLifetime})(`)
}

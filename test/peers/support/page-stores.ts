import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { blocks } from '../../docs/blocks.ts'

const ROOT = resolve(import.meta.dirname, '../../..')
const PAGE = blocks(readFileSync(join(ROOT, 'docs/blocks/stores.md'), 'utf8'))

/** The code block of docs/blocks/stores.md that has this function. */
export const blockOf = (name: string) => PAGE.find(({ text }) => text.includes(`function ${name}(`))!

/** Loads a function from its code block in the page. */
export async function load<Loaded>(name: string): Promise<Loaded> {
  const { language, text } = blockOf(name)
  mkdirSync(join(ROOT, '.leastwise/tests'), { recursive: true })
  const directory = mkdtempSync(join(ROOT, '.leastwise/tests/stores-page-'))
  const file = join(directory, `store.${language}`)
  try {
    writeFileSync(file, text)
    return ((await import(/* @vite-ignore */ pathToFileURL(file).href)) as Record<string, Loaded>)[name]!
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

// What the generators of pages in docs have in common.
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'

export const root = resolve(import.meta.dirname, '../..')

/** A table in Markdown, not padded. */
export function table(headings, rows) {
  const line = (cells) => `| ${cells.join(' | ')} |`
  return [line(headings), line(headings.map(() => '---')), ...rows.map(line)].join('\n')
}

const UNITS = {
  bytes: { GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10, bytes: 1 },
  ms: { days: 864e5, hours: 36e5, minutes: 6e4, seconds: 1000, ms: 1 },
}

/** A number in words, by the unit in which the name of its constant ends. */
export function show(value, name) {
  if (name.endsWith('_MODE')) return `0${value.toString(8)}`
  const units = UNITS[/(?:BYTES|[Bb]ytes|(?<=_)MS|Ms)$/.exec(name)?.[0].toLowerCase()] ?? { '': 1 }
  const [unit, size] = Object.entries(units).find(([, each]) => value % each === 0 && value >= each) ?? ['', 1]
  return `${(value / size).toLocaleString('en')} ${unit}`.trim().replace(/^(1 \w{3,})s$/, '$1')
}

/** Writes a page. With --check it writes nothing and fails when the page is not current. */
export function writePage(path, text) {
  const file = join(root, path)
  if (!process.argv.includes('--check')) writeFileSync(file, text)
  else if (existsSync(file) && readFileSync(file, 'utf8') === text) console.log(`${path} is current`)
  else {
    console.error(`not current: ${path}\nrun: npm run generate`)
    process.exitCode = 1
  }
}

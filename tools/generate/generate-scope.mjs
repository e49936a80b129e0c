// Fills the table of the audit scope in docs/contributing/audit.md. With --check it writes nothing and fails when the page is not current.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { filesOf, findScope, UNITS } from '../mutation/audit-scope.mjs'
import { findChecks } from '../mutation/pins-checks.mjs'
import { inPackages } from '../packages.mjs'
import { root, writePage } from './page.mjs'

const TABLE = /(<!-- npm run generate: scope -->\n\n\|.*\n\|.*\n)(?:\|.*\n)*/

function measure(file) {
  const code = readFileSync(join(root, inPackages(file)), 'utf8')
  return { lines: code.split('\n').length - 1, checks: findChecks(code, file).length }
}

function row(title, sizes) {
  const sum = (name) => sizes.reduce((total, size) => total + size[name], 0)
  const figures = [Math.round(sum('lines') / 100) * 100, sum('checks')]
  return `| ${title} | ${figures.map((figure) => figure.toLocaleString('en-US')).join(' | ')} |\n`
}

const scope = await findScope()
const units = new Map(Object.keys(UNITS).map((unit) => [unit, filesOf(scope, unit).map(measure)]))
const rows = [...units, ['**the whole scope**', [...units.values()].flat()]].map(([title, sizes]) => row(title, sizes))
const page = readFileSync(join(root, 'docs/contributing/audit.md'), 'utf8')
if (!TABLE.test(page))
  throw new Error('docs/contributing/audit.md has no table below `<!-- npm run generate: scope -->`')
writePage('docs/contributing/audit.md', page.replace(TABLE, `$1${rows.join('')}`))

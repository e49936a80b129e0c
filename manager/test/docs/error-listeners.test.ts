// A pool or a client without a listener for `error` ends the process when its database restarts. Node then prints the
// client, with its password or its private key.
import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { expect, it } from 'vitest'
import { blocks } from '../../../test/docs/blocks.ts'

const ROOT = resolve(import.meta.dirname, '../../..')

/** The calls that make an emitter of `error`. A pool of `mysql2` and a client of MongoDB handle their errors themselves. */
const OF_DATABASES = /new (pg\.Client|(pg\.)?Pool|Redis|Redis\.Cluster|Valkey)\(|mysql\.createConnection\(/g
/** These names mean something else in other packages. */
const BY_PACKAGE = {
  bullmq: /new (Queue|QueueEvents|Worker)\(/g,
  pg: /new Client\(/g,
  redis: /\bcreate(Client|Cluster|Sentinel)\(/g,
}

function findClients(code: string): readonly RegExpExecArray[] {
  const imported = Object.entries(BY_PACKAGE).filter(([name]) => code.includes(`'${name}'`))
  return [OF_DATABASES, ...imported.map(([, calls]) => calls)].flatMap((calls) => [...code.matchAll(calls)])
}

function hasListener(code: string, { index }: RegExpExecArray): boolean {
  const [before, after] = [code.slice(0, index), code.slice(index)]
  const isChained = /^.*\)\.on\('error'/.test(after)
  const variable = /(\w+) = (?:await )?$/.exec(before.slice(before.lastIndexOf('\n') + 1))?.[1]
  return isChained || (variable !== undefined && after.includes(`${variable}.on('error'`))
}

function filesIn(folder: string): readonly string[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    if (['node_modules', 'dist'].includes(entry.name)) return []
    return entry.isDirectory() ? filesIn(join(folder, entry.name)) : [join(folder, entry.name)]
  })
}

/** Each block of a page counts alone, because a reader may copy only that block. */
function codeOf(file: string): readonly string[] {
  const text = readFileSync(join(ROOT, file), 'utf8')
  return file.endsWith('.md') ? blocks(text).map((block) => block.text) : [text]
}

it('each pool and client in a page or an example has a listener for error', () => {
  const files = ['README.md', ...['docs', 'examples', 'manager/docs', 'manager/examples'].flatMap(filesIn)]
  const clients = files
    .filter((file) => /\.(md|mjs|js|ts)$/.test(file))
    .flatMap((file) => codeOf(file).map((code) => ({ file, code })))
    .flatMap(({ file, code }) => findClients(code).map((client) => ({ file, code, client })))
  const unguarded = clients.filter(({ code, client }) => !hasListener(code, client))
  expect(clients.length).toBeGreaterThan(10)
  expect(unguarded.map(({ file, client }) => `${file}: ${client[0]}`)).toEqual([])
})

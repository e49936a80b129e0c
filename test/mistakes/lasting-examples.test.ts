// Mistakes that an example shows only in a server that keeps running. `test/peers/examples/example-year.test.ts` runs some.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { ROOT } from '../architecture/repository.ts'

const PAGES = [
  'README.md',
  'docs/tutorial.md',
  ...['identity', 'raftlog', 'secrets', 'tokens'].map((name) => `packages/${name}/README.md`),
  ...['docs/guides', 'docs/operations', 'examples/recipes'].flatMap((folder) =>
    readdirSync(join(ROOT, folder)).map((name) => `${folder}/${name}`),
  ),
]
const snippets = PAGES.flatMap((page) =>
  (readFileSync(join(ROOT, page), 'utf8').match(/^```[jt]s\b.*?^```/gms) ?? []).map((code) => ({ page, code })),
)
/** Each folder is one example. A new one is checked without a change here. */
const programs = readdirSync(join(ROOT, 'examples'), { withFileTypes: true })
  .filter((entry) => entry.isDirectory() && !['dist', 'node_modules'].includes(entry.name))
  .map(({ name }) => {
    const page = `examples/${name}`
    const files = readdirSync(join(ROOT, page)).filter((file) => /\.(mjs|ts)$/.test(file))
    return { page, code: files.map((file) => readFileSync(join(ROOT, page, file), 'utf8')).join('\n') }
  })
const examples = [...snippets, ...programs]

it.each([
  ['tokens follow a root rotation', /openJoinTokens\(.*ca\.trustBundle/, /\(\) => ca\.trustBundle/],
  ['an own transport fetches lists', /renew: \(csr, options\)/, /updateEvictions|receiveSecrets/],
  ['a repeated gRPC call has a deadline', /makeUnaryRequest.*setInterval/s, /deadline/],
  ['a queue drops finished jobs', /new Queue\(/, /removeOnComplete.*removeOnFail/],
  ['a journal with secrets is locked', /openJournal\(.*secretCatalogue/s, /unlockKey/],
  ['a stored identity has a stored CA', /shared = .*openIdentity\(\{ directory: '/s, /shared = \{ directory/],
])('%s', (_, use, need) => {
  const users = examples.filter(({ code }) => use.test(code))
  expect(users).not.toEqual([])
  expect(users.filter(({ code }) => !need.test(code)).map(({ page }) => page)).toEqual([])
})

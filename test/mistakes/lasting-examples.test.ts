// Mistakes that an example shows only in a server that keeps running. `test/peers/example-year.test.ts` runs one.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { ROOT } from '../architecture/repository.ts'

const PAGES = [
  'README.md',
  ...['identity', 'raftlog', 'secrets', 'tokens'].map((name) => `packages/${name}/README.md`),
  ...['docs/blocks', 'docs/guides'].flatMap((folder) =>
    readdirSync(join(ROOT, folder)).map((name) => `${folder}/${name}`),
  ),
]
const examples = PAGES.flatMap((page) =>
  (readFileSync(join(ROOT, page), 'utf8').match(/^```[jt]s\b.*?^```/gms) ?? []).map((code) => ({ page, code })),
)

it.each([
  ['tokens follow a root rotation', /openJoinTokens\(.*ca\.trustBundle/, /\(\) => ca\.trustBundle/],
  ['an own transport fetches lists', /renew: \(csr, options\)/, /updateEvictions|receiveSecrets/],
  ['a repeated gRPC call has a deadline', /makeUnaryRequest.*setInterval/s, /deadline/],
  ['a journal with secrets is locked', /openJournal\(.*secretCatalogue/, /unlockKey/],
  ['a stored identity has a stored CA', /shared = .*openIdentity\(\{ directory: '/s, /shared = \{ directory/],
])('%s', (_, use, need) => {
  const users = examples.filter(({ code }) => use.test(code))
  expect(users).not.toEqual([])
  expect(users.filter(({ code }) => !need.test(code)).map(({ page }) => page)).toEqual([])
})

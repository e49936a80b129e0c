import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { withTrustCommands } from '../../packages/cli/src/trust-hints.ts'

const SOURCES = join(import.meta.dirname, '../../../blocks/trust/src')
const source = readdirSync(SOURCES, { recursive: true, encoding: 'utf8' })
  .flatMap((name) => (name.endsWith('.ts') ? readFileSync(join(SOURCES, name), 'utf8') : []))
  .join('\n')

it.each([
  ['call publisher.renew()', 'run: trust renew DIR'],
  ['call publisher.renew(["root","a \\"b\\")"])', `run: trust renew DIR root 'a "b")'`],
  ['with publisher.rotate("$(id)")', "with trust rotate DIR '$(id)'"],
  ['call publisher.createZone({ zone: "pay", rescue })', 'run: trust zone DIR pay --rescue KEY'],
  ['publisher.status() lists', 'trust status lists'],
  ['call publisher.constructor()', 'call publisher.constructor()'],
  ['call publisher.renew(["\\x"])', 'call publisher.renew(["\\x"])'],
])('the command line turns %s into %s', (message, expected) => expect(withTrustCommands(message)).toBe(expected))

it.each([
  ['give the whole key, with its comment lines', 'trust reader add'],
  ['send the newest sealed file to the server', 'secret seal --again'],
  ['sign it with the field sealed', '--sealed'],
  ['an older root or reader key', '--trust-root'],
  ['give that digest in hex', 'node pin'],
])('the remedy "%s" of trust gets the words %s', (remedy, words) => {
  expect(source.includes(remedy)).toBe(true)
  expect(withTrustCommands(remedy)).toContain(words)
})

it('no message and no error code of trust names a command of the manager', () => {
  // The table of the roles stands in the manager's manual.
  const lines = source.split('\n').filter((line) => !line.startsWith('// - `'))
  const command =
    /(?<!docker )\btrust (delegate|init|policy|reader|renew|rotate|sign|status|zone)\b|secret seal\b|node pin/
  expect(lines.filter((line) => command.test(line))).toEqual([])
})

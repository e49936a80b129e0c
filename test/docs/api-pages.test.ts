import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { expect, it } from 'vitest'
import { pathsBelow } from '../architecture/repository.ts'

const DIRECTORY = resolve(import.meta.dirname, '../../docs/api')
const read = (page: string): string => readFileSync(join(DIRECTORY, page), 'utf8')
const pages = pathsBelow(DIRECTORY).filter((page) => page.endsWith('.md'))

it.each([
  ['calls/runWithSecrets.md', 'command: readonly [string, ...string[]]'],
  ['calls/openManager.md', '`readonly [string, ...string[]]`'],
  ['types/ProgramEnd.md', 'NodeJS.Signals'],
])('the API page %s keeps the type %s', (page, type) => {
  expect(read(page)).toContain(type)
})

it('no API page has a name that only the compiler or TypeDoc uses', () => {
  expect(pages.filter((page) => /__namedParameters|__type|ArrayBufferLike/.test(read(page)))).toEqual([])
})

it('an option that several calls and types share is described on one API page, and linked from the others', () => {
  const text = 'Lets several processes of one user and machine open this directory'
  expect(pages.filter((page) => read(page).includes(text))).toEqual(['calls/openAgent.md'])
  for (const page of ['calls/openNode.md', 'types/AgentOptions.md', 'types/NodeOptions.md'])
    expect(read(page)).toContain('openAgent.md#multiprocess)')
})

it('no API page names a release of Leastwise', () => {
  const release = /\b(release|Leastwise)\s+(before\s+)?0\.\d|\b(earlier|former|older)\s+releases?\b/i
  expect(pages.filter((page) => release.test(read(page)))).toEqual([])
})

it('the API pages have each name of a small package once: in front with an example, or among its parts', () => {
  const pagesWith = (text: string) => pages.filter((page) => page.startsWith('identity') && read(page).includes(text))
  expect(pagesWith('### `openCa`')).toEqual(['identity-node.md'])
  expect(pagesWith('| `openCa` |')).toEqual([])
  expect(pagesWith('| `planRotation` |')).toEqual(['identity-parts.md'])
  expect(pages.filter((page) => page.includes('internal'))).toEqual([])
})

it.each([
  ['identity', 'openCa', ['`directory`', '`store`', '`lifetimeMs`', '`external`']],
  ['identity', 'openIdentity', ['`store`', '`ca`', '`url`', '`renew`']],
  ['tokens', 'openJoinTokens', ['`store`', '`trustBundle` (required)']],
  ['secrets', 'openSecrets', ['`store`', '`unlockKey` (required)']],
  ['raftlog', 'openJournal', ['`store`', '`evolve` (required)']],
  ['raftlog', 'openRaftStorage', ['`directory` (required)', '`unlockKey`']],
])('the API page of %s describes the options of each form of %s', (name, call, options) => {
  const section = read(`${name}-node.md`).split(`### \`${call}\``)[1]!.split('\n##')[0]!
  for (const option of options) expect(section).toContain(`\n| ${option} | `)
  expect(section).not.toContain('|  |')
})

it.each(['on', 'rotate', 'off'])('the API page of the request autolock/%s names the command that sends it', (mode) => {
  expect(read('types/KeyMethods.md')).toContain(`\`autolock/${mode}\`.** Command: [\`autolock ${mode}\`]`)
})

it('no row of the limits refers to the row before it', () => {
  expect(read('../reference/limits.md').match(/^\| (such|the same|this|that|these|those)\b.*/gm)).toBeNull()
})

it('the API index begins with the four packages', () => {
  const [, first] = read('README.md').split('\n## ')
  for (const name of ['identity', 'raftlog', 'secrets', 'tokens']) expect(first).toContain(`](${name}.md)`)
})

it.each([
  ['identity.md', '\nrenewalDelay('],
  ['raftlog.md', '`encrypt: (name: string, data: Uint8Array)'],
  ['raftlog-parts.md', '`wrapKeyring(keys: OpenKeyring'],
  ['swarm-node.md', '`runAgent(options: RunAgentOptions)'],
])('the API page %s has the signature %j', (page, signature) => {
  expect(read(page)).toContain(signature)
})

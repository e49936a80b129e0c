// The commands of `examples/signed-jobs`. `test/peers/examples/signed-jobs.test.ts` runs them for a year.
import { once } from 'node:events'
import { readFileSync, rmSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { buildProgram, filesOf } from '../support/build-program.ts'
import { openTeam, type Team } from '../support/signed-team.ts'

const LIMIT = { timeout: 200_000 }
const HELLO = { hello: { command: 'echo hello', zones: ['pay'] } }

let examples: string
beforeAll(() => {
  const files = ['job-runner', 'signed-jobs'].flatMap((folder) =>
    [...filesOf(`examples/${folder}`)].map(([name, text]) => [`${folder}/${name}`, text] as const),
  )
  examples = buildProgram(new Map(files), 'signed-jobs')
}, LIMIT.timeout)
afterAll(() => rmSync(examples, { recursive: true, force: true }))

const containing = (text: string): unknown => expect.stringContaining(text)

async function expectFailure(team: Team, machine: string, line: string, message: string): Promise<void> {
  expect(await team.attempt(machine, line)).toEqual({ status: 1, stdout: '', stderr: containing(message) })
}

async function signDaysAgo(team: Team, days: number, ...lines: readonly string[]): Promise<void> {
  team.env['NODE_OPTIONS'] = `--import=data:text/javascript,Date.now=(now=>()=>now()-${days}*864e5)(Date.now)`
  for (const line of lines) await team.run('alice', `operator ${line}`)
  delete team.env['NODE_OPTIONS']
}

describe('admin.ts publish', () => {
  it('lets only one of two operators through, and replaces only with new keys', LIMIT, async () => {
    const team = openTeam({ examples })
    await team.startServer()
    await team.invite('bob')
    await expectFailure(team, 'alice', 'admin publish', 'publication.json cannot be read (ENOENT')
    await team.run('alice', 'operator init')
    team.copy('alice/trust', 'bob/trust')
    for (const operator of ['alice', 'bob']) {
      team.write(`${operator}/catalogue.json`, JSON.stringify({ [operator]: HELLO.hello }))
      await team.run(operator, 'operator sign')
    }
    const outcomes = await Promise.all(['alice', 'bob'].map((operator) => team.attempt(operator, 'admin publish')))
    expect(outcomes.filter(({ status }) => status === 0)).toHaveLength(1)

    const [winner, loser] = outcomes[0]!.status === 0 ? ['alice', 'bob'] : ['bob', 'alice']
    await expectFailure(team, loser, 'admin publish replace', 'PUBLICATION_BEHIND: the server has a change')
    await team.run(loser, 'operator rotate')
    await expectFailure(team, loser, 'admin publish', 'PUBLICATION_BEHIND')
    const replaced = await team.attempt(loser, 'admin publish replace')
    expect(replaced).toMatchObject({ status: 0, stderr: containing(`${loser}@pay`) })

    rmSync(team.pathOf(`${winner}/trust`), { recursive: true })
    await team.run(winner, 'operator init')
    await expectFailure(team, winner, 'admin publish', 'the server has the files of other keys')
    await team.run(winner, 'admin publish replace')
  })

  it('sends nothing of a file that is no whole publication', LIMIT, async () => {
    const team = openTeam({ examples })
    await team.startServer()
    await team.run('alice', 'operator init')
    const { files } = JSON.parse(readFileSync(team.pathOf('alice/publication.json'), 'utf8')) as { files: object }
    for (const content of [null, HELLO, { files }, { files: {}, sealed: [] }]) {
      team.write('alice/publication.json', JSON.stringify(content))
      await expectFailure(team, 'alice', 'admin publish', 'publication.json is no publication; run `operator.ts renew`')
    }
    await expectFailure(team, 'alice', 'admin expiry', 'the server has no signatures')
  })

  it('refuses an older directory that a restored server would take', LIMIT, async () => {
    const team = openTeam({ examples })
    const server = await team.startServer()
    team.write('alice/catalogue.json', JSON.stringify(HELLO))
    for (const line of ['operator init', 'operator sign']) await team.run('alice', line)
    team.copy('alice/publication.json', 'backup/publication.json')
    team.write('alice/catalogue.json', '{}')
    for (const line of ['operator sign', 'admin publish']) await team.run('alice', line)

    await server.stop()
    rmSync(team.pathOf('server/data/server/signed'), { recursive: true })
    await team.startServer()
    team.copy('backup/publication.json', 'alice/publication.json')
    await expectFailure(team, 'alice', 'admin publish', 'PUBLICATION_BEHIND: data/published.json has a change')
  })
})

it('admin.ts warns five days before each expiry, and names the renewal that helps', LIMIT, async () => {
  const team = openTeam({ examples })
  await team.startServer()
  await expectFailure(team, 'alice', 'admin expiry', 'the server has no signatures')
  team.write('alice/catalogue.json', JSON.stringify(HELLO))
  // The weekly signatures expire first, but a weekly renewal would help for only three days.
  await signDaysAgo(team, 362, 'init', 'sign')
  await signDaysAgo(team, 12, 'renew')
  await team.run('alice', 'admin publish')
  await expectFailure(team, 'alice', 'admin expiry', 'expire in 48 hours; run `operator.ts renew root targets`')

  await signDaysAgo(team, 10, 'renew root targets')
  const warning = containing('expire in 96 hours; run `operator.ts renew`')
  expect(await team.attempt('alice', 'admin publish')).toEqual({ status: 0, stdout: '', stderr: warning })
  const id: unknown = expect.stringMatching(/^\w+\n$/)
  expect(await team.attempt('alice', 'admin run pay hello')).toEqual({ status: 0, stdout: id, stderr: warning })

  await signDaysAgo(team, 8, 'renew')
  await team.run('alice', 'admin publish')
  expect(await team.attempt('alice', 'admin expiry')).toEqual({ status: 0, stdout: '', stderr: '' })
})

it('admin.ts prints neither a command nor a control code of a compromised server', LIMIT, async () => {
  const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
  await using ca = await openCa(shared)
  await using tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
  await using identity = await openIdentity({ store: memoryStore(), ca })
  let answer: readonly [status: number, body: string] = [200, '']
  const server = identity.serveHttps({ tokens }, (request, response) => {
    request.resume().on('end', () => response.writeHead(answer[0]).end(answer[1]))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  const { token } = await tokens.create({ role: 'worker', zone: 'admin' })
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const team = openTeam({ examples, env: { JOIN_TOKEN: token, SERVER_URL: url } })

  const lies: readonly (readonly [string, unknown])[] = [
    ['token pay', { token: `${token}$(id)` }],
    ['token pay', { token: '-oProxyCommand' }],
    ['submit pay true', { id: 'a\nid' }],
    ['jobs', [{ id: 'a;id', zone: 'pay', state: 'waiting', command: '' }]],
    ['workers', [{ nodeId: ['a'], zone: 'pay', state: 'online' }]],
  ]
  for (const [line, body] of lies) {
    answer = [200, JSON.stringify(body)]
    await expectFailure(team, 'alice', `admin ${line}`, 'an invalid id, name or token')
  }
  answer = [200, JSON.stringify({ result: { exitCode: 0, output: 'a\u001b[2J\u009bb' } })]
  expect(await team.run('alice', 'admin output a')).toBe('a[2Jb')
  answer = [400, 'a\u001b[2J\rb']
  await expectFailure(team, 'alice', 'admin jobs', 'a[2Jb\n')
})

it('operator.ts seals a line without what an editor adds, and a longer file whole', LIMIT, async () => {
  const team = openTeam({ examples })
  for (const line of ['init', 'zone pay']) await team.run('alice', `operator ${line}`)
  // An encrypted file is longer than its value by a fixed number of bytes.
  const sealedLengthOf = async (input: string): Promise<number> => {
    await team.run('alice', 'operator seal pay card', input)
    const publication = readFileSync(team.pathOf('alice/publication.json'), 'utf8')
    return atob((JSON.parse(publication) as { sealed: [{ value: string }] }).sealed[0].value).length
  }
  const overhead = (await sealedLengthOf('4242')) - 4
  expect((await sealedLengthOf('\uFEFF4242\r\n')) - overhead).toBe(4)
  expect((await sealedLengthOf('\uFEFFa\r\nb\r\n')) - overhead).toBe(9)
  expect((await team.attempt('alice', 'operator seal pay card', '4\x002\x00')).stderr).toContain('UTF-16')
  expect((await team.attempt('alice', 'operator seal pay card', '4242\n\n')).stderr).toContain('blank lines')
})

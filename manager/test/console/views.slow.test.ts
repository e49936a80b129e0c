import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import type { Condition, Manager, Node } from 'leastwise'
import type { Warning } from 'leastwise/operator'
import { createTestbed } from 'leastwise/testing'
import { afterAll, beforeAll, describe, expect, expectTypeOf, it } from 'vitest'
import { createSealingZone } from '../../../test/blocks/trust/sealing-support.ts'
import { until } from '../../../test/support/until.ts'
import type { describeConditionKinds, describeWarningKinds } from '../../packages/console/src/views/problems.ts'
import { CONDITION_KINDS } from '../../packages/contract/src/answers/condition.ts'
import { createPageReader, linksOf, type Page } from './page-text.ts'

const DAY_MS = 86_400_000
/** No page may show a text that begins with this word. */
const HIDDEN = 'hidden'

const bed = createTestbed()
let manager: Manager
let read: (route: string) => Promise<Page>
let nodes: Readonly<Record<'old' | 'web1' | 'web2' | 'agent', Node>>
let ids: Readonly<Record<'complete' | 'failed' | 'live' | 'revoked', string>>
const tokens: string[] = []

async function join(name: string, zone: string): Promise<Node> {
  const { token } = await manager.tokens.create({ role: 'worker', zone, labels: { disk: `${zone}-ssd` } })
  tokens.push(token)
  return await bed.openNode({ directory: name, name, managers: [manager.address], token })
}

beforeAll(async () => {
  manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
  read = createPageReader(manager, bed.now)
  const old = await join('old', 'attic')
  await until('the old node', () => manager.nodes.inspect(old.id).host === 'old')
  await old.close()
  await bed.advance(85 * DAY_MS)
  nodes = { old, web1: await join('web1', 'web'), web2: await join('web2', 'web'), agent: await join('agent', 'edge') }
  nodes.web1.run('serve', async (_task, { signal }) => {
    await once(signal, 'abort')
  })
  nodes.web1.run('report', ({ spec }) =>
    spec === 'fail' ? { exitCode: 3, message: 'no \u202eroute\u0007' } : { message: `${HIDDEN}-result` },
  )
  await manager.secrets.create({ name: 'db', value: `${HIDDEN}-one`, labels: { team: 'shop' } })
  await manager.secrets.update('db', `${HIDDEN}-two`)
  await manager.secrets.grant('db', { nodeId: nodes.agent.id })
  await nodes.agent.secrets.get('db')
  const run = async (spec: string): Promise<string> =>
    (await manager.tasks.ended((await manager.tasks.create({ handler: 'report', spec })).id)).id
  const [complete, failed] = [await run(`${HIDDEN}-spec`), await run('fail')]
  await manager.services.apply({ name: 'shop', handler: 'serve', secrets: { db: 'db' }, monitorMs: 0 })
  await manager.services.apply({ name: 'mail', zone: 'mail', command: ['/bin/mailer', `--password=${HIDDEN}`] })
  await manager.services.settled('shop')
  const live = await manager.tokens.create({ role: 'worker', uses: 5, lifetimeMs: 3 * DAY_MS })
  const revoked = await manager.tokens.create({ role: 'manager' })
  await manager.tokens.revoke(revoked.id)
  await manager.joinRules.create({ name: 'ci', issuer: 'https://issuer.invalid', kubernetes: 'ci/runner' })
  tokens.push(live.token)
  ids = { complete, failed, live: live.id, revoked: revoked.id }
  await bed.advance(300_000)
  await until('the reports', () => manager.secrets.inspect('db').versions[0]!.held.length === 2)
})
afterAll(bed.close)

const rowWith = ({ rows }: Page, text: string): string => rows.filter((row) => row.includes(text)).join('\n')

describe('the overview', () => {
  it('shows conditions and warnings with their commands, counts, and when certificates expire', async () => {
    const page = await read('/')
    expect(rowWith(page, 'mail')).toMatch(/does not run as it should.*leastwise service inspect mail$/)
    expect(rowWith(page, 'attic')).toContain('leastwise token create worker --zone attic')
    expect(rowWith(page, 'renew')).toMatch(new RegExp(`: old .* in 5 days .*leastwise node rm ${nodes.old.id}$`))
    expect(page.text).toContain('degraded')
    expect(page.text).toContain(
      'Nodes 5 4 ready Secrets 1 1 in use now Services 2 1 settled Running tasks 1 1 failed Valid tokens 1 1 join rule',
    )
    expect(page.text).toMatch(/0 expired 0 ≤ 1 h 0 ≤ 1 d 1 ≤ 7 d 0 ≤ 30 d (0 ≤ 60 d 4|1 ≤ 60 d 3) later First: old/)
    expect(page.text).toContain('attic 0 of 1 ready edge 1 of 1 ready web 2 of 2 ready')
  })

  it('has a remedy for each kind of condition and warning, also for a kind of a later release', async () => {
    expectTypeOf<keyof ReturnType<typeof describeConditionKinds>>().toEqualTypeOf<Condition['kind']>()
    expectTypeOf<keyof ReturnType<typeof describeWarningKinds>>().toEqualTypeOf<Warning['kind']>()
    const conditions = [...CONDITION_KINDS, 'constructor'].map((kind) => ({ kind, since: 0 }))
    const status = async () => ({ state: 'ready', clusterId: 'c', conditions })
    const { rows } = await createPageReader({ ...manager, status })('/')
    expect(rows.map((row) => row.endsWith('leastwise status'))).toEqual([...CONDITION_KINDS.map(() => false), true])
  })

  it('works while the manager is locked, or cannot reach its log', async () => {
    const list = async (): Promise<never> => await Promise.reject(new Error('no list'))
    const readWith = async (status: object): Promise<Page> =>
      await createPageReader({ ...manager, nodes: { ...manager.nodes, list }, status: async () => status as never })(
        '/',
      )
    expect((await readWith({ state: 'locked', clusterId: '' })).text).toContain('leastwise unlock < FILE')
    const log = { kind: 'log-unreachable', since: 0, count: 1, some: [] }
    const cluster = { at: 0, rotation: null, warnings: [log] }
    const { rows } = await readWith({ state: 'ready', clusterId: 'c', conditions: [log], cluster })
    expect(rows).toEqual([expect.stringContaining('The log cannot be reached')])
  })

  it('quotes the words of a command for the shell', async () => {
    const conditions = [{ kind: 'secret-expired', since: 0, secret: "a'; reboot #" }]
    const status = async () => ({ state: 'ready', clusterId: 'c', conditions })
    expect((await createPageReader({ ...manager, status })('/')).text).toContain("secret update 'a'\\''; reboot #' <")
  })
})

describe('the nodes', () => {
  it('are listed with state, zone, labels, abilities, last contact and expiry', async () => {
    const page = await read('/nodes')
    expect(rowWith(page, 'web1')).toBe(
      `web1 ${nodes.web1.id} ready web disk=web-ssd programs report() serve() now in 90 days`,
    )
    expect(rowWith(page, 'attic')).toMatch(/(down|disconnected) attic disk=attic-ssd programs 85 days ago in 5 days$/)
  })

  it('can be searched, filtered and sorted', async () => {
    const namesAt = async (query: string) => (await read(`/nodes?${query}`)).rows.map((row) => row.split(' ')[0])
    expect(await namesAt('q=+DISK%3Dweb++Serve+')).toEqual(['web1'])
    expect(await namesAt(`q=${nodes.agent.id.slice(0, 8)}`)).toEqual(['agent'])
    expect(await namesAt('zone=web&state=ready')).toEqual(['web1', 'web2'])
    expect(await namesAt('zone=attic&state=ready')).toEqual([])
    expect((await namesAt('sort=expiry'))[0]).toBe('old')
  })

  it('come in pages, which keep the search', async () => {
    const one = manager.nodes.inspect(nodes.web1.id)
    const list = () =>
      Array.from({ length: 1020 }, (_, at) => ({ ...one, host: `${at % 2 === 0 ? 'even' : 'odd'}-${at}` }))
    const readMany = createPageReader({ ...manager, nodes: { ...manager.nodes, list } })
    const second = await readMany('/nodes?q=odd&page=2')
    expect([second.rows.length, second.rows[0]!.split(' ')[0]]).toEqual([50, 'odd-101'])
    expect(second.text).toContain('Page 2 of 11, 510 nodes')
    expect(second.html).toContain('<a href="?q=odd&amp;page=3">Next</a>')
    expect((await readMany('/nodes?page=999')).rows).toHaveLength(20)
    for (const page of ['-1', 'x', '']) expect((await readMany(`/nodes?page=${page}`)).text).toContain('Page 1 of 21')
  })

  it('have a page with the certificate, the tasks, and what a thief would get', async () => {
    const { id } = nodes.web1
    const page = await read(`/nodes/${id}`)
    const { serial, certificatePem } = manager.nodes.inspect(id)
    const certificate = new X509Certificate(certificatePem!)
    expect(BigInt(`0x${certificate.serialNumber}`)).toBe(BigInt(`0x${serial}`))
    expect(page.text).toContain(`OU=swarm-worker CN=${id} Issuer CN=swarm-ca Other names swarm-worker ${id}.web.`)
    expect(page.text).toContain(`ECDSA P-256 Serial ${certificate.serialNumber.toLowerCase()}`)
    expect(page.text).toContain(certificate.fingerprint256.replaceAll(':', '').toLowerCase())
    expect(rowWith(page, ids.failed)).toContain('failed')
    expect(rowWith(page, 'secret db')).toContain('leastwise secret update db')
    expect(rowWith(page, 'identity')).toContain(`leastwise node rm ${id}`)
    expect((await read(`/nodes/${nodes.web2.id}`)).text).not.toMatch(/secret update|report\(\)/)
  })
})

describe('the secrets', () => {
  it('are listed with the share of each zone that has them', async () => {
    expect((await read('/secrets')).rows).toEqual(['db 2 5 minutes ago team=shop – edge 1 of 1 web 1 of 2'])
  })

  it('have a page with the holders in each zone, the versions and the readers', async () => {
    const page = await read('/secrets/db')
    expect(page.text).toContain('edge 1 of 1 worker agent v2 web 1 of 2 workers web1 v2 attic 0 of 1 worker Versions')
    expect(page.rows.slice(0, 2)).toEqual([
      expect.stringMatching(/^v2 current 5 minutes ago – 2 2 \d$/),
      'v1 former 5 minutes ago – 0 0 0',
    ])
    expect(rowWith(page, nodes.agent.id)).toContain('it reads the secret by a grant')
    expect(rowWith(page, '2 workers of web')).toContain('a task that is started there can get it')
  })
})

it('marks a sealed secret, and shows that an agent runs no programs', async () => {
  await using other = createTestbed()
  const own = await other.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
  await own.secrets.create({ name: 'pay', sealed: await (await createSealingZone()).seal('pay', 'one'), zone: 'pay' })
  const { token } = await own.tokens.create({ role: 'worker' })
  const agent = await other.openAgent({ directory: 'agent', managers: [own.address], token })
  await until('the report', () => own.nodes.inspect(agent.id).runs !== undefined)
  const readOwn = createPageReader(own)
  expect(rowWith(await readOwn('/nodes'), agent.id)).toContain('ready – – nothing now')
  expect((await readOwn('/secrets?q=sealed')).rows).toEqual([expect.stringMatching(/^pay sealed 1 /)])
  expect((await readOwn('/secrets/pay')).text).toContain('Managers cannot read it.')
  expect(rowWith(await readOwn(`/nodes/${own.id}`), 'secret pay')).toMatch(/cannot read it Nothing to do\.$/)
})

describe('services and tasks', () => {
  it('show the digest and the data of a service, and the ways out of a stopped update', async () => {
    const stopped = { state: 'update-stopped', reason: 'no such tag', imageDigest: 'sha256:ab', volumeNodeIds: ['n1'] }
    const inspect = (name: string) => ({ ...manager.services.inspect(name), ...stopped })
    const page = await createPageReader({ ...manager, services: { ...manager.services, inspect } })('/services/shop')
    expect(page.rows[0]).toMatch(/^no such tag .*leastwise service restart shop .*leastwise service rollback shop$/)
    expect(page.text).toMatch(/Image digest sha256:ab .*Data on n1 /)
  })

  it('say why a service waits', async () => {
    const { reason } = manager.services.inspect('mail')
    expect(rowWith(await read('/services'), 'mailer')).toBe(`mail /bin/mailer waiting 0 of 1 mail – ${reason}`)
    expect(rowWith(await read('/services/mail'), reason!)).toContain('leastwise service wait mail')
    expect(rowWith(await read('/services/shop'), 'running')).toContain(`web1 ${nodes.web1.id} db`)
  })

  it("say why a task has failed, and show a worker's invisible characters", async () => {
    const [row, ...others] = (await read('/tasks?state=failed')).rows
    expect(row).toContain(`no \\u202eroute\\u0007; exit code 3 leastwise task logs ${ids.failed}`)
    expect(others).toEqual([])
  })
})

it('lists only the tokens and join rules that can let a machine in', async () => {
  expect((await read('/tokens')).rows).toEqual([
    `${ids.live} worker – – 5 in 3 days leastwise token revoke ${ids.live}`,
    'ci https://issuer.invalid sub=system:serviceaccount:ci:runner – – 0 of 100 leastwise join-rule rm ci',
  ])
})

it('shows no value, token, key, argument or result, and changes nothing', async () => {
  const entries = (): string | undefined => /^leastwise_log_entries_total .*/m.exec(manager.metrics())![0]
  const before = entries()
  const routes = new Set(['/'])
  for (const route of routes) {
    const { status, html } = await read(route)
    expect(status, route).toBe(200)
    expect(html, route).not.toMatch(new RegExp(`[>\\s=]${HIDDEN}\\b|SWMTKN|-----BEGIN`))
    for (const token of tokens) expect(html).not.toContain(token.slice(-20))
    for (const { pathname } of linksOf(html, `http://console.invalid${route}`)) routes.add(pathname)
  }
  expect(routes.size).toBe(8 + 5 + 1 + 2 + manager.tasks.list().length)
  for (const list of ['tasks', 'services']) expect((await read(`/${list}?q=${HIDDEN}`)).rows).toEqual([])
  expect(entries()).toBe(before)
})

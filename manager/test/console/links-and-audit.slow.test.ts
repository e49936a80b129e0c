import type { Manager } from 'leastwise'
import { createConsole } from 'leastwise/console'
import { createIdentityFile } from 'leastwise/operator'
import { createTestbed } from 'leastwise/testing'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Sandbox } from '../cluster/support/cluster-processes.ts'
import { createPageReader, linksOf, type Page } from './page-text.ts'

const bed = createTestbed()
let manager: Manager
let read: (route: string) => Promise<Page>
let taskId: string

/** Leaves a task whose node, service and one secret do not exist. */
beforeAll(async () => {
  manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
  read = createPageReader(manager, bed.now)
  const { token } = await manager.tokens.create({ role: 'worker' })
  const node = await bed.openNode({ directory: 'node', managers: [manager.address], token })
  node.run('report', () => ({ exitCode: 3, message: 'we\u200bb\u2060\u3164\u{e0041} \u2764\ufe0f' }))
  await manager.secrets.import('gone=value-one\ngone-not=value-two')
  const work = { handler: 'report', service: 'invoices', secrets: { a: 'gone', b: 'gone-not' } }
  taskId = (await manager.tasks.ended((await manager.tasks.create(work, { readyWithinMs: 30_000 })).id)).id
  await manager.nodes.evict(node.id)
  await manager.secrets.remove('gone')
})
afterAll(bed.close)

describe('the links of the console', () => {
  it.each([
    { removed: '', path: '/fleet', start: '/fleet/nodes/' },
    { removed: '/admin', path: '/fleet', start: '/admin/fleet' },
    { removed: '/admin/fleet', path: '/', start: '/admin/fleet/' },
    { removed: '/fleet', path: '/', start: '/fleet', headers: { 'x-forwarded-prefix': '/fleet' } },
    { removed: '/fleet', added: '/', path: '/', start: '/fleet/' },
    { removed: '/ui', added: '/', path: '/', start: '/ui', headers: { 'x-forwarded-prefix': '/ui' } },
    { removed: '', path: '/', start: '/', headers: { 'x-forwarded-prefix': '//other.invalid' } },
  ])('all lead to pages from $start, if a proxy removes $removed', async (proxy) => {
    const { removed, added = '', path, start, headers = {} } = proxy
    const { fetch } = createConsole({
      manager: manager.as({ name: 'console', readOnly: true }),
      path,
      authorize: () => true,
    })
    const origin = 'http://app.invalid'
    const urls = new Set([origin + start])
    for (const url of urls) {
      const response = await fetch(new Request(url.replace(removed, added), { headers }))
      expect([url.startsWith(origin + removed), response.status], url).toEqual([true, 200])
      for (const { href } of linksOf(await response.text(), url)) urls.add(href)
    }
    for (const end of [`/tasks/${taskId}`, '/secrets/gone-not', '/audit']) expect([...urls].join()).toContain(end)
  })

  it('leave out the sections that need an optional call which the manager object lacks', async () => {
    const { audit: _audit, operators: _operators, ...reduced } = manager
    const readReduced = createPageReader({ ...reduced, tasks: { list: () => manager.tasks.list() } })
    const { status, text } = await readReduced(`/tasks/${taskId}`)
    expect([status, /Audit|Operators/.test(text), (await readReduced('/audit')).status]).toEqual([200, false, 404])
  })
})

it('the page of a task has its end, and shows characters without width as codes', async () => {
  const { text } = await read(`/tasks/${taskId}`)
  expect(text).toContain('we\\u200bb\\u2060\\u3164\\u{e0041} \u2764\ufe0f')
  expect(text).toMatch(/report\(\) failed .* Exit code 3 Service invoices .* Secrets gone, gone-not .* Ended \d/)
})

it('the page of the audit trail finds a record by any of its targets, and leads to older records', async () => {
  expect((await read('/audit')).rows[0]).toMatch(/record 5 program secret\/rm secret gone$/)
  await manager.secrets.import(Array.from({ length: 30 }, (_, at) => `key_${at}=x`).join('\n'))
  expect((await read('/audit?q=key_29')).rows).toEqual([expect.stringMatching(/secret key_29 .* and 25 more$/)])
  await Promise.all(Array.from({ length: 2000 }, (_, at) => manager.settings.update({ taskHistory: 2000 + at })))
  const newest = await read('/audit?q=secret/rm')
  expect([newest.rows, newest.text]).toEqual([[], expect.stringContaining('Records 7 to 2,006')])
  const older = await read(`/audit${linksOf(newest.html, 'http://app.invalid/audit').at(-1)!.search}`)
  expect([older.rows.length, older.text.includes('Older records')]).toEqual([1, false])
  expect((await read('/audit?before=%3Cx')).status).toBe(200)
})

it('the page of operators has their rights and issuers, and leads to their records', async () => {
  await using sandbox = new Sandbox()
  const { operators } = manager.as({ name: 'admin' })
  for (const [name, rights] of Object.entries({ ops: {}, team: { zone: 'web' }, viewer: { readOnly: true } }))
    await operators.issue({ name, csr: await createIdentityFile(sandbox.path(name)), ...rights })
  const { rows, html } = await read('/operators')
  expect(rows.map((row) => row.replace(/ \w{25}(.*) in 8 hours .*/, '$1')).sort()).toEqual([
    'ops active all rights admin',
    'team active zone web admin',
    'viewer active read-only admin',
  ])
  const { pathname, search } = linksOf(html, 'http://app.invalid/operators').at(-1)!
  expect((await read(pathname + search)).rows).toEqual([expect.stringContaining('admin program operator/issue')])
})

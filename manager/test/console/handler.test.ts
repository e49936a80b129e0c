import { once } from 'node:events'
import { createServer, type IncomingMessage, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Hono } from 'hono'
import type { Manager } from 'leastwise'
import { createConsole } from 'leastwise/console'
import { createTestbed } from 'leastwise/testing'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { requires } from '../../../test/support/probes.ts'

const bed = createTestbed()
let manager: Manager
beforeAll(async () => {
  manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
})
afterAll(bed.close)

const ROUTES = ['', '/', '/nodes', '/secrets', '/services', '/tasks', '/tokens', '/operators', '/audit']
const allow = (): boolean => true
const request = (path: string, init?: RequestInit): Request => new Request(`http://app.invalid${path}`, init)

async function serve(...listeners: readonly RequestListener[]): Promise<string> {
  const server = createServer()
  for (const listener of listeners) server.on('request', listener)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

function muteWarnings() {
  const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => warn.mockRestore())
  return warn
}

describe('createConsole', () => {
  it('needs a manager, authorize, and a plain path', () => {
    expect(() => createConsole({ manager } as never)).toThrow('authorize must be a function, but is undefined')
    expect(() => createConsole({ manager, authorize: true } as never)).toThrow('but is a boolean')
    expect(() => createConsole({ manager: Promise.resolve(manager), authorize: allow } as never)).toThrow(
      'but is a Promise',
    )
    for (const path of ['fleet', '//evil.example', '/a/../b', '/fleet?x', '/a b'])
      expect(() => createConsole({ manager, authorize: allow, path }), path).toThrow('must be a path such as /fleet')
  })

  it('refuses every page unless authorize gives true, and then reads nothing', async () => {
    const warn = muteWarnings()
    const fail = (): never => {
      throw new Error('no session store')
    }
    const read = vi.fn(fail)
    const unread = { ...manager, status: read, nodes: { ...manager.nodes, list: read, inspect: read } }
    const verdicts = [false, undefined, null, 1, 'true', {}, [true], Promise.resolve('yes')].map((one) => () => one)
    for (const authorize of [...verdicts, fail, async () => fail()]) {
      const { fetch } = createConsole({ manager: unread, authorize: authorize as never })
      for (const route of [...ROUTES, `/nodes/${manager.id}`, '/unknown']) {
        const response = await fetch(request(route))
        expect(response.status).toBe(403)
        expect(await response.text()).not.toMatch(/href|session store/)
      }
    }
    expect(read).not.toHaveBeenCalled()
    // Each of the two consoles whose authorize throws warns once.
    expect(warn).toHaveBeenCalledTimes(2)
  })

  it('takes only GET and HEAD', async () => {
    const { fetch } = createConsole({ manager, authorize: async () => true })
    for (const method of ['POST', 'PUT', 'PATCH', 'DELETE']) {
      const { status, headers } = await fetch(request(`/nodes/${manager.id}`, { method }))
      expect([status, headers.get('allow')]).toEqual([405, 'GET, HEAD'])
    }
    const head = await fetch(request('/nodes', { method: 'HEAD' }))
    expect([head.status, await head.text()]).toEqual([200, ''])
  })

  it('sends a policy that allows no script, request, frame, cache or referrer', async () => {
    for (const authorize of [allow, () => false]) {
      const { headers } = await createConsole({ manager, authorize }).fetch(request('/'))
      expect(headers.get('content-security-policy')).toMatch(
        /^default-src 'none'; style-src 'sha256-[\w+/]{43}='; form-action 'self'; base-uri 'none'; frame-ancestors 'none'$/,
      )
      expect([headers.get('cache-control'), headers.get('referrer-policy')]).toEqual(['no-store', 'no-referrer'])
    }
  })

  it('serves node:http below its path only', requires('fetch'), async () => {
    const authorize = ({ headers }: IncomingMessage): boolean => headers.cookie === 'admin=yes'
    const origin = await serve(createConsole({ manager, path: '/fleet/', authorize }))
    const statusOf = async (path: string, cookie = 'admin=yes'): Promise<number> =>
      (await fetch(origin + path, { headers: { cookie } })).status
    for (const route of ROUTES) expect(await statusOf(`/fleet${route}`), route).toBe(200)
    expect(await statusOf('/fleet/nodes', '')).toBe(403)
    const absent = ['/', '/fleets', '/fleet/constructor', '/fleet/nodes/%E0%A4%A', '/fleet/nodes/a/b', '/fleet/tasks/x']
    for (const path of [...absent, '/fleet/nodes/gone', '/fleet/secrets/gone', '/fleet/services/Gone'])
      expect(await statusOf(path), path).toBe(404)
  })

  it("leaves other paths to the server's other listeners", requires('fetch'), async () => {
    const origin = await serve(createConsole({ manager, path: '/fleet', authorize: allow }), ({ url }, response) => {
      if (url === '/own') setTimeout(() => response.end('own'), 10)
    })
    expect(await (await fetch(`${origin}/own`)).text()).toBe('own')
  })

  it('works in Hono', async () => {
    const authorize = ({ headers }: Request): boolean => headers.get('x-user') === 'admin'
    const pages = createConsole({ manager, path: '/fleet', authorize })
    const app = new Hono().all('/fleet/*', async ({ req }) => await pages.fetch(req.raw))
    expect((await app.request('/fleet', { headers: { 'x-user': 'admin' } })).status).toBe(200)
    expect((await app.request('/fleet/nodes')).status).toBe(403)
  })

  it('shows the code of a refusal by the manager, but nothing of another error', async () => {
    const warn = muteWarnings()
    const failing = (error: Error) => ({ ...manager, status: async () => await Promise.reject(error) })
    const refused = Object.assign(new Error('start it'), { code: 'MANAGER_NOT_RUNNING' })
    const first = await createConsole({ manager: failing(refused), authorize: allow }).fetch(request('/'))
    expect([first.status, await first.text()]).toEqual([503, expect.stringContaining('MANAGER_NOT_RUNNING: start it')])
    const second = await createConsole({ manager: failing(new Error('inner')), authorize: allow }).fetch(request('/'))
    expect([second.status, await second.text()]).toEqual([500, expect.not.stringContaining('inner')])
    expect(warn).toHaveBeenCalledOnce()
  })
})

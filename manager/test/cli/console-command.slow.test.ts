import { once } from 'node:events'
import { appendFileSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { type Manager, openManager } from 'leastwise'
import { createIdentityFile } from 'leastwise/operator'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Running, Sandbox } from '../cluster/support/cluster-processes.ts'
import { operate, refusalCode } from '../cluster/support/operator-command.ts'

const sandbox = new Sandbox()
const directory = sandbox.path('manager')
let manager: Manager
let served: Running
let operatorAddress = ''

beforeAll(async () => {
  manager = await openManager({
    directory,
    listen: '127.0.0.1:0',
    operatorListen: '127.0.0.1:0',
    onEvent: (event) => {
      if (event.event === 'ready') operatorAddress = event.operatorAddress ?? ''
    },
  })
  served = sandbox.start(['console', '--data', directory])
  await served.wait('link')
})
afterAll(async () => {
  await sandbox[Symbol.asyncDispose]()
  await manager.close()
})

/** Unlike `fetch`, this can set the header `Host`. */
async function get(url: URL | string, headers: Record<string, string> = {}, method = 'GET') {
  const [response] = (await once(request(url, { headers, method, agent: false }).end(), 'response')) as [
    IncomingMessage,
  ]
  return { status: response.statusCode, headers: response.headers, body: await text(response) }
}

const newestLink = (running = served): URL => new URL(String(running.events.at(-1)!['url']))

/** Opens the newest link, and waits until the command has printed the next one. */
async function logIn(running = served) {
  const link = newestLink(running)
  const known = running.events.map(({ url }) => url)
  const page = await get(link)
  await running.wait('link', ({ url }) => !known.includes(url))
  const [setCookie = ''] = page.headers['set-cookie'] ?? []
  return { link, page, setCookie, cookie: setCookie.split(';')[0]!, nodes: new URL('nodes', link) }
}

describe('leastwise console', () => {
  it('prints a link on loopback whose key works once', async () => {
    const { link, page, cookie, nodes } = await logIn()
    expect(link.href).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/[0-9a-f]{32}\/\?key=[0-9a-f]{32}$/)
    expect([page.status, page.headers['referrer-policy']]).toEqual([200, 'no-referrer'])
    expect(page.body).not.toContain(link.searchParams.get('key'))
    expect((await get(link)).status).toBe(403)
    expect((await get(link, { cookie })).status).toBe(200)
    expect((await get(nodes, { cookie: `other=1; ${cookie}` })).body).toContain(manager.id)
    expect((await logIn()).page.status).toBe(200)
  })

  it('limits its cookie to a random path, which it tells to nobody without the key', async () => {
    const { link, setCookie, cookie, nodes } = await logIn()
    expect(setCookie).toBe(`${cookie}; Path=${link.pathname.slice(0, -1)}; HttpOnly; SameSite=Lax`)
    const refused = [
      await get(link.origin),
      await get(nodes),
      await get(nodes, { cookie: cookie.replace(/.$/, 'é') }),
      await get(new URL(`?key=${'0'.repeat(32)}`, link)),
      await get(new URL('?key=', link)),
    ]
    for (const { status, headers, body } of refused) {
      expect([status, headers['set-cookie'], headers.location]).toEqual([403, undefined, undefined])
      expect(body).toBe('Open the newest link that leastwise console has printed. Each link works once.\n')
    }
  })

  it('refuses another host name, also with the key or the cookie', async () => {
    const { cookie, nodes } = await logIn()
    for (const host of ['rebound.example', `127.0.0.1.rebound.example:${nodes.port}`, 'localhost.rebound.example']) {
      expect((await get(nodes, { host, cookie })).status).toBe(403)
      expect((await get(newestLink(), { host })).status).toBe(403)
    }
    expect((await get(newestLink(), {}, 'HEAD')).status).toBe(403)
    expect((await get(nodes, { host: 'localhost:8080', cookie })).status).toBe(200)
    // None of the refused requests has used up the key.
    expect((await logIn()).page.status).toBe(200)
  })

  it('shows a manager elsewhere, and ends at a signal', async () => {
    const identity = sandbox.path('operator.pem')
    const { pem } = await manager.operators.issue({ name: 'viewer', csr: await createIdentityFile(identity) })
    appendFileSync(identity, pem)
    const remote = sandbox.start(['console', '--manager', operatorAddress, '--identity', identity])
    await remote.wait('link')
    const { cookie, nodes } = await logIn(remote)
    expect((await get(`${nodes.href}/${manager.id}`, { cookie })).body).toContain(`CN=${manager.id}`)
    expect(await remote.kill('SIGINT')).toMatchObject({ code: 0, stderr: '' })
  })

  it('refuses to start without a manager, or on a port that is wrong or in use', async () => {
    const codeOf = async (...args: string[]): Promise<string> =>
      refusalCode(await operate(['console', '--json', ...args]))
    expect(await codeOf('--data', sandbox.path('none'))).toBe('MANAGER_NOT_RUNNING')
    expect(await codeOf('--data', directory, '--port', '70000')).toBe('USAGE')
    expect(await codeOf('--data', directory, '--port', newestLink().port)).toBe('ADDRESS_IN_USE')
  })

  it('reports a stopped manager, and goes on when it is back', async () => {
    const { cookie, nodes } = await logIn()
    await manager.close()
    expect(await get(nodes, { cookie })).toMatchObject({
      status: 503,
      body: expect.stringContaining('MANAGER_NOT_RUNNING') as string,
    })
    manager = await openManager({ directory, listen: '127.0.0.1:0' })
    expect((await get(nodes, { cookie })).status).toBe(200)
  })
})

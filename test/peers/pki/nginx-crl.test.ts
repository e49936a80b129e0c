// nginx with the settings of docs/guides/other-software.md, inside a configuration that shares TLS sessions, as Certbot's does.
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import { Agent, get } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { TLSSocket } from 'node:tls'
import { createCsr } from 'leastwise/identity'
import { createNodeKey, exportPrivateKey, memoryStore, openCa } from 'leastwise/identity/node'
import { expect, it, onTestFinished } from 'vitest'
import { blocks } from '../../docs/blocks.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { freePort } from '../support/free-port.ts'
import { startServer } from '../support/image-servers.ts'
import { describePeer, needs, program } from '../support/needs.ts'
import { createNginxCertificate } from '../support/web-proxies.ts'

const PATIENCE = { timeout: 60_000, interval: 100 }
const PAGE = readFileSync(join(import.meta.dirname, '../../../docs/guides/other-software.md'), 'utf8')
const RECIPE = blocks(PAGE).find(({ language }) => language === 'nginx')!.text
/** The page's setting, with a shorter time. */
const SHUTDOWN = /worker_shutdown_timeout \d+s;/.exec(PAGE)![0].replace(/\d+/, '1')
const SESSIONS = {
  'a shared cache': 'ssl_session_cache shared:sites:1m; ssl_session_timeout 1440m; ssl_session_tickets off;',
  'a ticket key': 'ssl_session_ticket_key ticket.key;',
}

/** Answers `/events` with a stream that never ends, and any other path with 204. */
async function startService(): Promise<number> {
  const service = createServer(({ url }, response) => {
    if (url === '/events') response.write('data: hello\n\n')
    else response.writeHead(204).end()
  })
  onTestFinished(() => service.close().closeAllConnections())
  await once(service.listen(0, '127.0.0.1'), 'listening')
  return (service.address() as AddressInfo).port
}

async function openSite({ sessions = SESSIONS['a shared cache'], recipe = RECIPE, isPortShared = false }) {
  const [directory, port, servicePort] = [tempDir(), await freePort(), await startService()]
  const write = (name: string, content: string | Uint8Array): void => writeFileSync(join(directory, name), content)
  const siteRoot = readFileSync(await createNginxCertificate(directory))
  const ca = await openCa({ store: memoryStore() })
  onTestFinished(ca.close)

  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
  const otherSite = isPortShared ? `server { listen 127.0.0.1:${port} ssl default_server; return 404; }` : ''
  write(
    'nginx.conf',
    `daemon off; pid nginx.pid; ${SHUTDOWN} events {}
    http {
      access_log off; ${temporary.join(' ')} ${sessions}
      ssl_protocols TLSv1.2 TLSv1.3; ssl_certificate nginx.pem; ssl_certificate_key nginx.key;
      ${otherSite}
      server {
        listen 127.0.0.1:${port} ssl; server_name api.example; ${recipe}
        location / { proxy_pass http://127.0.0.1:${servicePort}; proxy_buffering off; proxy_read_timeout 1h; }
      }
    }`,
  )
  write('ticket.key', randomBytes(80))
  write('ca.pem', ca.trustBundle)
  write('crl.pem', await ca.crl())
  const command = [program('nginx'), '-p', directory, '-c', 'nginx.conf', '-e', 'stderr']
  const nginx = await startServer(port, command, directory)
  const masterPid = (): number => Number(readFileSync(join(directory, 'nginx.pid'), 'utf8'))
  onTestFinished(async () => {
    // The master must end its workers, which would outlive a SIGKILL.
    process.kill(masterPid(), 'SIGTERM')
    await expect.poll(() => existsSync(join(directory, 'nginx.pid')), PATIENCE).toBe(false)
    await nginx[Symbol.asyncDispose]()
  })

  const request = async (agent: Agent, path = '/'): Promise<IncomingMessage> =>
    await new Promise((resolve, reject) => {
      get({ host: '127.0.0.1', port, path, headers: { host: 'api.example' }, agent }, resolve).on('error', reject)
    })

  /** Each request makes a new connection, and offers the last session, as Node's agents do. */
  async function ask(agent: Agent): Promise<{ readonly status: number | undefined; readonly isResumed: boolean }> {
    const response = await request(agent)
    const isResumed = response.socket instanceof TLSSocket && response.socket.isSessionReused()
    await once(response.resume(), 'end')
    return { status: response.statusCode, isResumed }
  }

  async function addNode(letter: string) {
    const [nodeId, signer] = [letter.repeat(25), createNodeKey()]
    const cert = await ca.sign(await createCsr(signer), { nodeId, role: 'worker' })
    // The certificate of nginx names only its address.
    const tls = { cert, key: exportPrivateKey(signer, 'pem'), ca: siteRoot, checkServerIdentity: () => undefined }
    const newAgent = (): Agent => new Agent({ ...tls, servername: 'api.example' })
    async function evict(): Promise<void> {
      await ca.evict(nodeId)
      write('crl.pem', await ca.crl())
      process.kill(masterPid(), 'SIGHUP')
      await expect.poll(async () => (await ask(newAgent())).status, PATIENCE).toBe(400)
    }
    return { agent: newAgent(), evict }
  }
  return { addNode, ask, request }
}

describePeer('nginx with the recipe for a CRL', needs('nginx', 'openssl'), () => {
  it.each(Object.entries(SESSIONS))('lets no evicted node resume its session with %s', async (_name, sessions) => {
    const { addNode, ask } = await openSite({ sessions })
    const [evicted, honest] = [await addNode('e'), await addNode('h')]
    for (const { agent } of [evicted, honest, honest]) expect((await ask(agent)).status).toBe(204)
    await evicted.evict()
    await expect.poll(async () => await ask(evicted.agent), PATIENCE).toEqual({ status: 400, isResumed: false })
    expect((await ask(honest.agent)).status).toBe(204)
  })

  it('refuses the resumed session on a port that it shares with another site', async () => {
    const { addNode, ask } = await openSite({ isPortShared: true })
    const evicted = await addNode('e')
    expect((await ask(evicted.agent)).status).toBe(204)
    await evicted.evict()
    expect(await ask(evicted.agent)).toEqual({ status: 403, isResumed: true })
  })

  it('would serve the resumed session without the lines about sessions', async () => {
    const { addNode, ask } = await openSite({ recipe: RECIPE.replaceAll(/^.*ssl_session.*$/gm, '') })
    const evicted = await addNode('e')
    await ask(evicted.agent)
    await evicted.evict()
    expect(await ask(evicted.agent)).toEqual({ status: 204, isResumed: true })
  })

  it('cuts the open stream of an evicted node', async () => {
    const { addNode, request } = await openSite({})
    const evicted = await addNode('e')
    const stream = await request(evicted.agent, '/events')
    expect(String(await once(stream, 'data'))).toContain('hello')
    const cut = once(stream, 'error')
    await evicted.evict()
    expect(await cut).toMatchObject([{ code: 'ECONNRESET' }])
  })
})

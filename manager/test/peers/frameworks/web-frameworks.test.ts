import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { join, resolve } from 'node:path'
import { gzipSync } from 'node:zlib'
import { openNode } from 'leastwise'
import { connectManager } from 'leastwise/operator'
import { io } from 'socket.io-client'
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import { blocks } from '../../../../test/docs/blocks.ts'
import { freePort } from '../../../../test/peers/support/free-port.ts'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { setProxyVariables } from '../../../../test/support/forward-proxy.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'

const ROOT = resolve(import.meta.dirname, '../../../..')
// Inside the repository, so that the imports resolve.
const PROGRAMS = join(ROOT, `test/dist/web-frameworks-${process.pid}`)
const JSON_TYPE = { 'content-type': 'application/json' }

/** The programs of the guide. The word after the language of a block is its file name. */
const recipes = blocks(readFileSync(join(ROOT, 'manager/docs/guides/web-frameworks.md'), 'utf8')).filter(
  ({ language }) => language === 'js',
)
const started = new Set<string>()

/** Starts a server of the guide in an empty directory, and returns once its manager answers at the URL. */
async function startRecipe(serverFile: string) {
  const cwd = tempDir()
  const port = await freePort()
  const origin = `http://127.0.0.1:${port}`
  const start = (file: string, more: Readonly<Record<string, string>> = {}) => {
    started.add(file)
    const env = { ORIGIN: origin, PORT: String(port), ...more }
    const child = spawn(program('setpriv'), ['--pdeathsig=KILL', process.execPath, join(PROGRAMS, file)], { cwd, env })
    const exited = once(child, 'close')
    let output = ''
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += String(chunk)))
    const stop = async (): Promise<unknown> => {
      child.kill('SIGTERM')
      return (await exited)[0]
    }
    onTestFinished(async () => {
      await stop()
    })
    return { exited, stop, output: () => output }
  }
  const isServing = async (): Promise<boolean> =>
    await fetch(`${origin}/leastwise`).then(
      ({ status }) => status === 426,
      () => false,
    )
  const startServer = async () => {
    const process = start(serverFile)
    await until('the server', isServing)
    return process
  }
  const server = await startServer()
  const operator = await connectManager({ directory: join(cwd, 'manager') })
  const { token } = await operator.tokens.create({ role: 'worker', uses: 2 })
  const joinHere = async () => await openNode({ directory: join(cwd, 'own'), managers: [`${origin}/leastwise`], token })
  return {
    origin,
    server,
    operator,
    startServer,
    joinHere,
    startClient: (file: string) => start(file, { JOIN_TOKEN: token }),
  }
}

describePeer('the recipes of the guide on web frameworks', needs('setpriv'), () => {
  beforeAll(() => {
    mkdirSync(PROGRAMS, { recursive: true })
    for (const { flags, text } of recipes) writeFileSync(join(PROGRAMS, flags[0]!), text)
  })
  beforeEach(() => {
    setProxyVariables()
  })
  afterAll(() => {
    rmSync(PROGRAMS, { recursive: true, force: true })
  })

  it.each(['express.mjs', 'fastify.mjs', 'koa.mjs', 'hono.mjs', 'other.mjs'])(
    '%s serves an agent, answers 401 to others and 503 during its shutdown, and then ends',
    async (file) => {
      const { origin, server, joinHere, startClient } = await startRecipe(file)
      if (!started.has('report.mjs')) {
        const client = startClient('report.mjs')
        await client.exited
        expect(client.output()).toMatch(/^200 \{"from":"\w{25}","state":"done"\}\n$/)
      }
      await using agent = await joinHere()
      const url = `${origin}/api/jobs?at=05:06`
      const body = JSON.stringify({ state: 'done', log: 'x'.repeat(90_000) })
      const sent = { method: 'POST', headers: JSON_TYPE, body }
      expect(await (await agent.http.fetch(url, sent)).json()).toEqual({ from: agent.id, state: 'done' })
      const prove = async () => ({ ...JSON_TYPE, ...(await agent.http.headers({ method: 'POST', url, body })) })
      expect((await fetch(url, { ...sent, body: '{}' })).status).toBe(401)
      expect((await fetch(url, { ...sent, headers: await prove(), body: '{}' })).status).toBe(401)

      const upload = request(url, {
        method: 'POST',
        agent: false,
        headers: { ...(await prove()), expect: '100-continue' },
      })
      await once(upload, 'continue')
      const stopped = server.stop()
      for await (const { event } of agent.events()) if (event === 'disconnected') break
      const [response] = (await once(upload.end(body), 'response')) as [IncomingMessage]
      expect(response.resume().statusCode).toBe(503)
      expect(await stopped).toBe(0)
    },
  )

  it.each(['express.mjs', 'other.mjs'])('%s accepts a proven body that is compressed with gzip', async (file) => {
    const { origin, joinHere } = await startRecipe(file)
    await using agent = await joinHere()
    const headers = { ...JSON_TYPE, 'content-encoding': 'gzip' }
    const body = new Uint8Array(gzipSync('{"state":"done"}'))
    const response = await agent.http.fetch(`${origin}/api/jobs`, { method: 'POST', headers, body })
    expect(await response.json()).toEqual({ from: agent.id, state: 'done' })
  })

  const refusalOfWebSocket = async (origin: string): Promise<unknown> => (await once(new WebSocket(origin), 'error'))[0]
  const refusalOfSocketIo = async (origin: string): Promise<unknown> => {
    const socket = io(origin, { auth: { dpop: 'a.b.c' } })
    return await new Promise((resolve) => socket.on('connect_error', resolve)).finally(() => socket.close())
  }

  it.each([
    ['ws', refusalOfWebSocket, '401'],
    ['io', refusalOfSocketIo, 'unauthorized'],
  ])('%s-server.mjs greets its client, again after a restart, and refuses others', async (name, refusalAt, words) => {
    const { origin, server, operator, startServer, startClient } = await startRecipe(`${name}-server.mjs`)
    const client = startClient(`${name}-client.mjs`)
    const greetings = (): readonly string[] => client.output().match(/(?<=hello )\w{25}/g) ?? []
    await until('the greeting', () => greetings().length === 1)
    expect(String(await refusalAt(origin))).toContain(words)

    expect(await server.stop()).toBe(0)
    await startServer()
    await until('the second greeting', () => greetings().length === 2)
    const [{ id } = { id: '' }] = await operator.nodes.list({ role: 'worker' })
    expect(greetings()).toEqual([id, id])
    await operator.nodes.evict(id)
    expect((await client.exited)[0]).toBe(0)
  })

  it('are all run', () => {
    const files = recipes.map(({ flags }) => flags[0])
    expect(new Set(files)).toEqual(new Set(['manager.mjs', 'identity.mjs', ...started]))
  })
})

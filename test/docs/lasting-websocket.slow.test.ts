import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { resolve } from 'node:path'
import { compileFunction } from 'node:vm'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { blocks } from './blocks.ts'

const GUIDE = readFileSync(resolve(import.meta.dirname, '../../examples/recipes/websockets.md'), 'utf8')
const PATIENT = { timeout: 60_000 }

type KeepConnected = (options: object) => Promise<() => void>

/** Calls the guide's `keepConnected`, which returns a function that ends its WebSocket. */
async function followGuide(options: object): Promise<() => void> {
  const { text } = blocks(GUIDE).find(({ flags }) => flags[0] === 'keep-connected.mjs')!
  const body = text.replaceAll(/^import .*/gm, '').replace('export', 'return')
  const load = compileFunction(body, [], { contextExtensions: [{ once, WebSocket }] }) as () => KeepConnected
  return await load()(options)
}

it("the guide's WebSocket loses no message while the first certificates expire, and a plain one is cut", async () => {
  const lifetimeMs = 20_000
  await using ca = await openCa({ store: memoryStore(), lifetimeMs })
  await using tokens = await openJoinTokens({ store: memoryStore(), trustBundle: ca.trustBundle })
  await using me = await openIdentity({ store: memoryStore(), ca })
  const server = me.serveHttps({ tokens }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const { token } = await tokens.create({ role: 'worker' })
  await using identity = await openIdentity({ store: memoryStore(), url, token })
  const lastExpiry = Math.max(me.expiresAt, identity.expiresAt)

  const sockets: WebSocket[] = []
  const cut: number[] = []
  new WebSocketServer({ server }).on('connection', (socket) => {
    const at = sockets.push(socket) - 1
    socket.on('close', (code) => code === 1006 && cut.push(at))
  })
  const plain = new WebSocket(url, identity.clientOptions()).on('error', () => undefined)
  await once(plain, 'open')
  const received = new Set<string>()
  const onMessage = (message: Buffer): unknown => received.add(String(message))
  const end = await followGuide({ url, identity, lifetimeMs, onMessage })

  let sent = 0
  const sending = setInterval(() => sockets.at(-1)!.send(String((sent += 1))), 20)
  await expect.poll(() => cut.length > 0 && Date.now() > lastExpiry + 2000, PATIENT).toBe(true)
  clearInterval(sending)
  await expect.poll(() => received.size, PATIENT).toBe(sent)
  expect(cut).toEqual([0])
  end()
  server.close()
}, 120_000)

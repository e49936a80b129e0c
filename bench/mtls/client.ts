// One light client plays each worker of each side, so that a fleet fits beside its server.

import { once } from 'node:events'
import { connect, createSecureContext, type SecureContext, type TLSSocket } from 'node:tls'
import { createCsr } from 'leastwise/identity'
import { createNodeKey, exportPrivateKey } from 'leastwise/identity/node'

/** As for a real worker. */
const REQUEST_TIMEOUT_MS = 30_000
const HEARTBEAT = 'HTTP/1.1 102 Processing\r\n\r\n'

export interface Target {
  readonly port: number
  readonly secureContext: SecureContext
  /** The number of the worker, which gives it an address of its own on the loopback. */
  readonly at: number
}

/** Returns null while the response is incomplete. */
function parseResponse(text: string) {
  const end = text.indexOf('\r\n\r\n')
  const [head, body] = [text.slice(0, end), text.slice(end + 4)]
  const isChunked = /: chunked/i.test(head)
  const isWhole = isChunked
    ? body.endsWith('0\r\n\r\n')
    : body.length >= Number(/content-length: (\d+)/i.exec(head)?.[1] ?? 0)
  if (end < 0 || !isWhole) return null
  const parts = isChunked ? body.split('\r\n').filter((_, at) => at % 2 === 1) : [body]
  return { isOk: head[9] === '2', isLast: /connection: close/i.test(head), body: parts.join('') }
}

/** A client of HTTP/1.1 with one connection, which it opens on demand. It never resumes a TLS session. */
export class Client {
  readonly target: Target
  #socket: TLSSocket | undefined
  #settle: ((isOk: boolean, body: string) => void) | undefined
  #timeLimit: NodeJS.Timeout | undefined

  constructor(target: Target) {
    this.target = target
  }

  get isConnected(): boolean {
    return this.#socket !== undefined
  }

  #open(): TLSSocket {
    const { at, port, secureContext } = this.target
    const place = { host: '127.0.0.1', port, localAddress: `127.1.${Math.floor(at / 250)}.${1 + (at % 250)}` }
    const socket = connect({ ...place, secureContext, servername: 'swarm-manager', ALPNProtocols: ['http/1.1'] })
    let text = ''
    socket.on('error', () => undefined)
    socket.on('close', () => this.#socket === socket && this.close())
    socket.on('data', (more: string) => {
      text += more
      while (text.startsWith(HEARTBEAT)) {
        text = text.slice(HEARTBEAT.length)
        this.#timeLimit?.refresh()
      }
      const response = parseResponse(text)
      if (response === null) return
      text = ''
      this.#settle?.(response.isOk, response.body)
      if (response.isLast) this.close()
    })
    return socket.setNoDelay().setEncoding('latin1')
  }

  /** @param request - The method and the path. */
  async send(request: string, message?: object, vaultToken?: string): Promise<unknown> {
    const body = message === undefined ? '' : JSON.stringify(message)
    this.#timeLimit = setTimeout(() => this.close(), REQUEST_TIMEOUT_MS)
    const header = vaultToken === undefined ? '' : `x-vault-token: ${vaultToken}\r\n`
    this.#socket ??= this.#open()
    this.#socket.write(`${request} HTTP/1.1\r\nhost: server\r\n${header}content-length: ${body.length}\r\n\r\n${body}`)
    return await new Promise((resolve, reject) => {
      this.#settle = (isOk, text) => {
        clearTimeout(this.#timeLimit)
        this.#settle = undefined
        if (isOk) resolve(JSON.parse(text || '{}'))
        else reject(new Error(`${request} has failed: ${text}`))
      }
    })
  }

  /** Waits for the connection that `send` has just opened. */
  async handshake(): Promise<void> {
    await once(this.#socket!, 'secureConnect')
  }

  /** Closes the connection after the response. */
  async sendLast(...given: Parameters<Client['send']>): Promise<unknown> {
    return await this.send(...given).finally(() => this.close())
  }

  close(): void {
    this.#socket?.destroy()
    this.#socket = undefined
    this.#settle?.(false, 'no connection')
  }
}

/** Returns a `send` for several callers at a time. It keeps its connections open. */
export function pooledSend(target: () => Target): Client['send'] {
  const idle: Client[] = []
  return async (...given) => {
    const client = idle.pop() ?? new Client(target())
    return await client.send(...given).finally(() => idle.push(client))
  }
}

export interface Key {
  readonly key: string
  readonly csr: string
  readonly contextWith: (cert: string, ca: string) => SecureContext
}

export async function createKeys(count: number): Promise<readonly Key[]> {
  const keys: Key[] = []
  while (keys.length < count) {
    const own = createNodeKey()
    const key = `-----BEGIN PRIVATE KEY-----\n${Buffer.from(exportPrivateKey(own)).toString('base64')}\n-----END PRIVATE KEY-----\n`
    keys.push({
      key,
      csr: (await createCsr(own)).pem,
      contextWith: (cert, ca) => createSecureContext({ key, cert, ca }),
    })
  }
  return keys
}

import { once } from 'node:events'
import { createServer as createPlainServer, type RequestListener } from 'node:http'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { onTestFinished } from 'vitest'
import type { ServerIdentity } from '../../../test/blocks/mtls/support/server-identity.ts'

/** The key-value engine of a Vault as its documentation has it, at the mount `secret`. */
export interface MockVault {
  /** `https://127.0.0.1:PORT`, or `http://` without an identity. */
  readonly address: string
  /** The fields of each secret by its path. */
  readonly secrets: Map<string, Readonly<Record<string, unknown>>>
  /** Requests so far: path and headers. */
  readonly asked: { readonly url: string; readonly headers: NodeJS.Dict<string | string[]> }[]
  token: string
  /** Answers in its place when it is given. */
  instead: RequestListener | null
  readonly close: () => void
}

export async function mockVault(identity: ServerIdentity | null): Promise<MockVault> {
  const answer: RequestListener = (request, response) => {
    const { url = '', headers } = request
    vault.asked.push({ url, headers })
    if (vault.instead !== null) {
      vault.instead(request, response)
      return
    }
    const say = (status: number, body: unknown): void => {
      response.writeHead(status, { 'content-type': 'application/json' }).end(`${JSON.stringify(body)}\n`)
    }
    const path = /^\/v1\/secret\/data\/(.+)$/.exec(url)?.[1]
    const data = path === undefined ? undefined : vault.secrets.get(decodeURIComponent(path))
    if (/%(?:[01]|7F)/i.test(url)) say(400, { errors: ['URL path contains non-printable characters'] })
    else if (headers['x-vault-token'] !== vault.token) say(403, { errors: ['permission denied'] })
    else if (data === undefined) say(404, { errors: [] })
    else
      say(200, {
        data: {
          data,
          metadata: {
            created_time: '2026-03-22T02:24:06.945319214Z',
            custom_metadata: null,
            deletion_time: '',
            destroyed: false,
            version: 2,
          },
        },
      })
  }
  const server = identity === null ? createPlainServer(answer) : createServer(identity, answer)
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const close = (): void => {
    server.close()
    server.closeAllConnections()
  }
  onTestFinished(close)
  const { port } = server.address() as AddressInfo
  const vault: MockVault = {
    address: `${identity === null ? 'http' : 'https'}://127.0.0.1:${port}`,
    secrets: new Map(),
    asked: [],
    token: 'hvs.heron',
    instead: null,
    close,
  }
  return vault
}

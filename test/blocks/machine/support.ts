import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer, type RequestOptions, request, type Server } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { createCsr, type Role } from 'leastwise/identity'
import {
  type Ca,
  type CaIdentityOptions,
  type CaOptions,
  createNodeKey,
  type Identity,
  type JoiningIdentityOptions,
  memoryStore,
  openCa,
  openIdentity,
} from 'leastwise/identity/node'
import { createId } from 'leastwise/tokens'
import { systemRandom } from 'leastwise/tokens/node'
import { onTestFinished } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'

/** Passes a value that the compiler would refuse, as plain JavaScript can. */
export const wrong = (value: unknown): never => value as never

export const newCsr = async (): Promise<string> => (await createCsr(createNodeKey())).pem
export const newGrant = (role: Role = 'worker'): { readonly nodeId: string; readonly role: Role } => ({
  nodeId: createId(systemRandom),
  role,
})

/** Closes a block at the end of the test. */
export function closedAtEnd<Block extends { readonly close: () => Promise<void> }>(block: Block): Block {
  onTestFinished(block.close)
  return block
}

export const testCa = async (options: Partial<CaOptions> = {}): Promise<Ca> =>
  closedAtEnd(await openCa({ directory: tempDir(), ...options }))

/** The options of a machine that gets its certificates directly from a CA. */
export function machineOptions(ca: Ca, role: Role = 'worker'): JoiningIdentityOptions {
  const grant = newGrant(role)
  const sign = async (csr: string): Promise<string> => await ca.sign(csr, grant)
  return { directory: tempDir(), trustBundle: ca.trustBundle, join: sign, renew: sign }
}

export const testMachine = async (ca: Ca, role: Role = 'worker'): Promise<Identity> =>
  closedAtEnd(await openIdentity(machineOptions(ca, role)))

/** Listens on loopback until the end of the test, and returns the server's URL. */
export async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return `https://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Serves each client with an identity. The answer is the result of `answer`, or the code of its error. */
export async function serve(
  identity: Identity,
  answer: (incoming: IncomingMessage, response: ServerResponse) => string | Promise<string>,
): Promise<string> {
  const server = createServer(identity.serverOptions({ anonymous: true }), (incoming, response) => {
    Promise.resolve()
      .then(async () => await answer(incoming, response))
      .then(
        (body) => response.end(body),
        (error: unknown) => response.writeHead(403).end((error as { readonly code?: string }).code),
      )
  })
  return await listen(server)
}

/** Sends a request, and returns the body of the answer. */
export async function ask(url: string, options: RequestOptions, body = ''): Promise<string> {
  const [response] = (await once(request(url, { method: 'POST', ...options }).end(body), 'response')) as [
    IncomingMessage,
  ]
  return await text(response)
}

type CaArguments = Parameters<typeof openCa>[0]

/** Opens a CA in memory. */
export const memoryCa = async (options: Partial<CaArguments> = {}): Promise<Ca> =>
  closedAtEnd(await openCa({ store: memoryStore(), ...options } as CaArguments))

/** Passes the CA's lists to the machines until the condition holds. */
export async function followUntil(
  ca: Ca,
  machines: readonly Identity[],
  what: string,
  isDone: () => unknown,
): Promise<void> {
  await until(what, async () => {
    for (const machine of machines) await machine.updateEvictions(await ca.evictions())
    return Boolean(await isDone())
  })
}

/** Starts a manager that renews certificates over HTTPS. `join` adds a machine that renews there. */
export async function renewingManager(ca: Ca, options: Partial<CaIdentityOptions> = {}) {
  const manager = closedAtEnd(await openIdentity({ directory: tempDir(), ca, ...options }))
  const url = await serve(manager, async (incoming) => {
    const peer = manager.peerOf(incoming)
    return incoming.url === '/renew' ? await ca.sign(await text(incoming), peer) : peer.role
  })
  const renew: JoiningIdentityOptions['renew'] = async (csr, given) => await ask(`${url}/renew`, given, csr)
  const join = async (role: Role = 'worker', more: Partial<JoiningIdentityOptions> = {}): Promise<Identity> =>
    closedAtEnd(await openIdentity({ ...machineOptions(ca, role), renew, ...more }))
  return { manager, url, renew, join }
}

import { once } from 'node:events'
import { createServer, type IncomingMessage, type OutgoingHttpHeaders, type RequestListener, request } from 'node:http'
import type { AddressInfo, Server } from 'node:net'
import { text } from 'node:stream/consumers'
import type { Node, PeerOfOptions, RequestVerifier } from 'leastwise'
import { expect, onTestFinished } from 'vitest'

export const ORIGIN = 'https://app.example'

/** Listens on loopback until the test ends, and returns the port. */
export async function listenForTest(server: Server & { closeAllConnections?: () => void }): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    server.close()
    server.closeAllConnections?.()
  })
  return (server.address() as AddressInfo).port
}

/** Returns the id of the node that has proven the request, or the code of the refusal, or `throws` and the cause. */
export async function verdictOf(
  { http }: { readonly http: RequestVerifier },
  given: Parameters<RequestVerifier['peerOf']>[0],
  options: PeerOfOptions = {},
): Promise<string> {
  let refused = ''
  try {
    const peer = await http.peerOf(given, { ...options, onRefused: ({ code }) => (refused = code) })
    return peer?.nodeId ?? refused
  } catch (error) {
    expect([error, refused]).toMatchObject([{ code: 'PROOF_CHECK_UNAVAILABLE', statusCode: 503 }, ''])
    return `throws ${(error as { readonly cause: { readonly code: string } }).cause.code}`
  }
}

/** Starts a server that answers each request with a string. */
export async function serveAnswers(answer: (request: IncomingMessage) => Promise<string>): Promise<number> {
  const listener: RequestListener = (incoming, response) => {
    void answer(incoming).then((body) => response.end(body))
  }
  return await listenForTest(createServer(listener))
}

/** Sends the path as it is written, as a proxy can. A list of chunks is sent without a length. */
export async function send(
  port: number,
  sent: { path: string; method?: string; headers?: OutgoingHttpHeaders; body?: string | readonly string[] },
): Promise<string> {
  const { body, ...options } = sent
  const outgoing = request({ host: '127.0.0.1', port, agent: false, ...options })
  if (typeof body === 'object') for (const chunk of body) outgoing.write(chunk)
  outgoing.end(typeof body === 'string' ? body : undefined)
  return await text(((await once(outgoing, 'response')) as [IncomingMessage])[0])
}

/** Returns a function that makes the same proven request at each call. */
export async function proveRequest(node: Pick<Node, 'http'>, url = `${ORIGIN}/jobs`): Promise<() => Request> {
  const headers = await node.http.headers({ method: 'GET', url })
  return () => new Request(url, { headers })
}

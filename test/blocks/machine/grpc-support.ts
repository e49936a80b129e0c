import { once } from 'node:events'
import type { AddressInfo, Server } from 'node:net'
import * as grpc from '@grpc/grpc-js'
import type { Identity } from 'leastwise/identity/node'
import { onTestFinished } from 'vitest'

const toBytes = (text: string): Buffer => Buffer.from(text)
const toText = (bytes: Buffer): string => bytes.toString()

type Call = grpc.ServerUnaryCall<string, string>

export const codeOf = (error: unknown): string => (error as { readonly code: string }).code

/** Listens on loopback until the end of the test, and returns the server's address. */
export async function addressOf(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

/**
 * Creates a gRPC service. `/ask` returns the result of `answer`, or the code of its error. `/watch` sends the same
 * text, and never ends.
 */
export function serviceOf(answer: (call: Call) => string | Promise<string>): grpc.Server {
  const service = new grpc.Server()
  const textFor = async (call: Call): Promise<string> => await (async () => await answer(call))().catch(codeOf)
  const ask: grpc.handleUnaryCall<string, string> = (call, done) => void textFor(call).then((text) => done(null, text))
  const watch: grpc.handleServerStreamingCall<string, string> = (call) =>
    void textFor(call).then((text) => call.write(text))
  service.register('/ask', ask, toBytes, toText, 'unary')
  service.register('/watch', watch, toBytes, toText, 'serverStream')
  onTestFinished(() => service.forceShutdown())
  return service
}

export const serveCalls = async (identity: Identity, answer: Parameters<typeof serviceOf>[0]): Promise<string> =>
  await addressOf(identity.serveGrpc(grpc, serviceOf(answer)))

export function clientOn(channelOverride: grpc.Channel): grpc.Client {
  const client = new grpc.Client('unused', grpc.credentials.createInsecure(), { channelOverride })
  onTestFinished(() => client.close())
  return client
}

export const askGrpc = async (client: grpc.Client, request = 'hello'): Promise<string> =>
  await new Promise((resolve, reject) => {
    client.makeUnaryRequest('/ask', toBytes, toText, request, (error, answer) => {
      if (error === null) resolve(answer ?? '')
      else reject(error)
    })
  })

/** Opens a stream, and waits for its first message. `ended` resolves with the stream's status code. */
export async function watchGrpc(client: grpc.Client): Promise<{ readonly ended: Promise<grpc.status> }> {
  const stream = client.makeServerStreamRequest('/watch', toBytes, toText, 'hello')
  const ended = new Promise<grpc.status>((resolve) => {
    stream.on('error', ({ code }: grpc.ServiceError) => resolve(code))
  })
  await once(stream, 'data')
  return { ended }
}

/** Sends requests from four loops while each identity renews three times. Returns the different answers. */
export async function answersDuringRenewals(
  identities: readonly Identity[],
  send: () => Promise<string>,
): Promise<ReadonlySet<string>> {
  const answers = new Set([await send()])
  const done = new AbortController()
  const loops = Array.from({ length: 4 }, async () => {
    while (!done.signal.aborted) answers.add(await send().catch(String))
  })
  for (const identity of [...identities, ...identities, ...identities]) {
    await identity.renewNow()
    answers.add(await send().catch(String))
  }
  done.abort()
  await Promise.all(loops)
  return answers
}

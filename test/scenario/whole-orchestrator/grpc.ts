import type { Server } from 'node:tls'
import * as grpc from '@grpc/grpc-js'
import type { Identity, IdentityClients } from 'leastwise/identity/node'
import { type Call, codeOf, type Handlers, type Message, type Method } from './protocol.js'

// JSON stands in for code that is generated from a .proto file.
const encode = (value: unknown): Buffer => Buffer.from(JSON.stringify(value))
const decode = (bytes: Buffer) => JSON.parse(bytes.toString())

export function serve(me: Identity, handlers: Handlers): Server {
  // Anybody can connect, so the size of a message is limited.
  const service = new grpc.Server({ 'grpc.max_receive_message_length': 16_384 })
  for (const [method, handle] of Object.entries(handlers)) {
    const handler: grpc.handleUnaryCall<Message, string> = (call, done) =>
      handle(call.request, (role) => me.peerOf(call, role)).then(
        (answer) => done(null, answer),
        (error) => done({ code: grpc.status.FAILED_PRECONDITION, details: codeOf(error) }),
      )
    service.register(`/Orchestrator/${method}`, handler, encode, decode, 'unary')
  }
  return me.serveGrpc(grpc, service)
}

async function callOne(target: string, via: IdentityClients, method: Method, message: Message): Promise<string> {
  // gRPC ignores the "insecure" credentials, because the channel brings its own TLS.
  const channelOverride = via.grpcChannel(grpc, { target })
  const client = new grpc.Client(target, grpc.credentials.createInsecure(), { channelOverride })
  const options = { deadline: Date.now() + 10_000 }
  return await new Promise<string>((resolve, reject) => {
    client.makeUnaryRequest(`/Orchestrator/${method}`, encode, decode, message, options, (error, answer) => {
      if (error === null) return resolve(answer)
      const code = error.code === grpc.status.FAILED_PRECONDITION ? error.details : 'UNAVAILABLE'
      reject(Object.assign(new Error(`${target}: ${error.details}`), { code }))
    })
  }).finally(() => client.close())
}

/** Tries each manager, also after a refusal: a manager may have lost its database, or lack the new unlock key. */
export function callAny(targets: readonly string[]): Call {
  let order = targets
  return async (via, method, message) => {
    const errors: unknown[] = []
    for (const target of order) {
      try {
        const answer = await callOne(target, via, method, message)
        order = [target, ...targets.filter((other) => other !== target)]
        return answer
      } catch (error) {
        errors.push(error)
      }
    }
    throw errors.find((error) => codeOf(error) !== 'UNAVAILABLE') ?? errors[0]
  }
}

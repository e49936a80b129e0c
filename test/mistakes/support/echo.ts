import * as grpc from '@grpc/grpc-js'
import { expect, onTestFinished } from 'vitest'

const asIs = (bytes: Buffer): Buffer => bytes

/** Creates a gRPC service whose only method answers unless `check` throws. */
export function createEcho(check?: (call: grpc.ServerUnaryCall<Buffer, Buffer>) => unknown): grpc.Server {
  const service = new grpc.Server()
  const handle: grpc.handleUnaryCall<Buffer, Buffer> = (call, done) => {
    check?.(call)
    done(null, call.request)
  }
  service.register('/Test/Echo', handle, asIs, asIs, 'unary')
  onTestFinished(() => service.forceShutdown())
  return service
}

/** Calls that method, and returns its error or null. */
export async function callEcho(channel: grpc.Channel): Promise<unknown> {
  const client = new grpc.Client(channel.getTarget(), grpc.credentials.createInsecure(), { channelOverride: channel })
  return await new Promise((resolve) => client.makeUnaryRequest('/Test/Echo', asIs, asIs, Buffer.of(1), resolve))
}

export async function askEcho(channel: grpc.Channel): Promise<void> {
  expect(await callEcho(channel)).toBeNull()
}

import type { Server } from 'node:net'
import type * as grpc from '@grpc/grpc-js'
import { callEcho } from './echo.ts'
import { listen } from './network.ts'

export async function isAnswered(listener: Server, channelTo: (target: string) => grpc.Channel): Promise<boolean> {
  const target = `127.0.0.1:${await listen(listener)}`
  const channel = channelTo(target)
  const error = await callEcho(channel)
  channel.close()
  return error === null
}

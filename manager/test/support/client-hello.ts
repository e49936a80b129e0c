import { once } from 'node:events'
import { PassThrough } from 'node:stream'
import { connect } from 'node:tls'
import { duplexOf } from '../../../test/support/duplex-of.ts'

/** The first message of a TLS client. */
export async function clientHello(): Promise<Buffer> {
  const sent = new PassThrough()
  const client = connect({ socket: duplexOf({ readable: new PassThrough(), writable: sent }) })
  client.on('error', () => undefined)
  const [hello] = (await once(sent, 'data')) as [Buffer]
  client.destroy()
  return hello
}

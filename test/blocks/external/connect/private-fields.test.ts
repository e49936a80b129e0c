import { once } from 'node:events'
import { createServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { ClientSession } from '@leastwise/external/connect/client-session.ts'
import { expect, it, onTestFinished } from 'vitest'
import { connectionOf } from '../../../../blocks/external/src/connect/private-fields.ts'

it('the field s.conn of Connect has the connection before its first call', async () => {
  const server = createServer().on('stream', (stream) => stream.on('error', () => undefined))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const session = new ClientSession(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  onTestFinished(() => {
    session.abort(new Error('the test has ended'))
    server.close()
  })
  await session.connect()
  const connection = connectionOf(session)
  const stream = (await session.request('GET', '/', {}, {})).on('error', () => undefined)
  expect(connection).toBeDefined()
  expect(connection).toBe(stream.session)
})

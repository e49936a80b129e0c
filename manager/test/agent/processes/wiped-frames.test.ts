import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { isWiped, watchBuffers } from '../../../../test/support/watched-buffers.ts'
import { openChannel } from '../../../packages/agent/src/processes/channel.ts'

interface Messages {
  readonly sent: { readonly value: Uint8Array }
  readonly received: { readonly value: Uint8Array }
}

it('a secret that one process of a node sends to another stays in no frame', requires('POSIX'), async () => {
  const [path, value, chunks] = [join(tempDir(), 's'), new Uint8Array(randomBytes(32)), [] as Buffer[]]
  const server = createServer().listen(path)
  onTestFinished(() => void server.close())
  const received = new Promise<Uint8Array>((resolve) => {
    server.on('connection', (socket) => {
      socket.on('data', (chunk: Buffer) => chunks.push(chunk))
      openChannel<Messages>(socket, (message) => resolve(message.value))
    })
  })
  const { result, copiesOf } = await watchBuffers(async () => {
    const socket = connect(path)
    openChannel<Messages>(socket, () => undefined)({ value })
    await once(socket.end(), 'close')
    return await received
  })
  expect(result).toEqual(value)
  expect(copiesOf(value, result)).toEqual([])
  expect(chunks.every(isWiped)).toBe(true)
})

import { join } from 'node:path'
import { type Duplex, PassThrough } from 'node:stream'
import { openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { expect, it } from 'vitest'
import { duplexOf } from '../../../../test/support/duplex-of.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'

it('an agent that was evicted during a rotation learns of it afterwards', { timeout: 90_000 }, async () => {
  await using manager = await openManager({ directory: join(tempDir(), 'manager'), listen: 'none' })
  const network = { isDown: false, streams: [] as Duplex[] }
  const connect = (): Duplex => {
    if (network.isDown) throw new Error('no network')
    const [up, down] = [new PassThrough(), new PassThrough()]
    manager.accept(duplexOf({ readable: up, writable: down }))
    const stream = duplexOf({ readable: down, writable: up }).on('error', () => undefined)
    network.streams.push(stream)
    return stream
  }
  const { token } = await manager.tokens.create({ role: 'worker' })
  await using agent = await openAgent({ directory: join(tempDir(), 'agent'), token, connect })

  network.isDown = true
  for (const stream of network.streams) stream.destroy()
  await manager.root.rotate()
  await manager.nodes.evict(agent.id)
  await manager.root.rotated()
  network.isDown = false
  expect(await agent.closed).toBe('evicted')
})

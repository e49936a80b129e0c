import { expect, it } from 'vitest'
import { ServerCallStream } from '../../../packages/swarm/src/node/http2/stream.ts'

it('a stream sends a window update when half of its window has been read, and refuses data beyond the window', () => {
  const admitted: number[] = []
  const stream = new ServerCallStream(1, 100, 100, {
    send: () => undefined,
    reset: () => undefined,
    admit: (_stream, bytes) => admitted.push(bytes),
  })
  expect(stream.receive(Buffer.alloc(99), 1)).toBe(true)
  expect(stream.receive(Buffer.alloc(1), 0)).toBe(false)
  expect(admitted).toEqual([])
  expect(stream.take()).toHaveLength(99)
  expect(admitted).toEqual([100])
  // What he had sent before he knew of it counts.
  expect(stream.receive(Buffer.alloc(60), 0)).toBe(true)
  stream.shrinkWindow(50)
  expect(stream.receive(Buffer.alloc(0), 0)).toBe(true)
  expect(stream.receive(Buffer.alloc(1), 0)).toBe(false)
  expect(stream.take()).toHaveLength(60)
  expect(stream.receive(Buffer.alloc(50), 0)).toBe(true)
  expect(stream.receive(Buffer.alloc(1), 0)).toBe(false)
})

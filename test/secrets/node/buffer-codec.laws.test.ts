import { decodeUnpaddedBase64, encodeUnpaddedBase64 } from '@leastwise/base'
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { BUFFER_CODEC } from '../../../packages/secrets/src/node/protocol/buffer-codec.ts'

it('the codec for Node writes what the pure one writes, and reads it into memory of its own', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 70 }), (whole) => {
      const bytes = whole.subarray(1)
      const text = BUFFER_CODEC.encode(bytes)
      expect(text).toBe(encodeUnpaddedBase64(bytes))
      expect(BUFFER_CODEC.decode(text)).toEqual(bytes)
      expect(BUFFER_CODEC.decode(text)?.buffer.byteLength).toBe(bytes.length)
    }),
  )
})

it('the codec for Node refuses what the pure one refuses', async () => {
  const texts = fc.string({ unit: fc.constantFrom(...Array.from('AQgw/+-_z= \né\u0141')), maxLength: 9 })
  await fc.assert(
    fc.property(texts, (text) => {
      expect(BUFFER_CODEC.decode(text)).toEqual(decodeUnpaddedBase64(text))
    }),
    { numRuns: 2000 },
  )
})

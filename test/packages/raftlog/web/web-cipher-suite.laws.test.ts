import { nodeCipherSuite } from '@leastwise/raftlog/node/cipher-suite.ts'
import * as fc from 'fast-check'
import { webCipherSuite } from 'leastwise/raftlog/web'
import { expect, it } from 'vitest'

const bytes = fc.uint8Array({ maxLength: 100 })
const exactly = (length: number) => fc.uint8Array({ minLength: length, maxLength: length })

it('the cipher suite for browsers gives the same bytes as that of Node', async () => {
  await fc.assert(
    fc.property(exactly(32), exactly(12), bytes, bytes, fc.nat(), (key, nonce, associated, plain, seed) => {
      const [inWeb, inNode] = [webCipherSuite, nodeCipherSuite].map((suite) => {
        const aead = suite.aead(key)
        const { body, tag } = aead.seal(nonce, associated, plain)
        const opened = [tag, tag.map((byte) => byte ^ 1)].map((one) => aead.open(nonce, associated, body, one))
        return [
          [...body, ...tag],
          opened,
          suite.hkdf(key, plain, associated, 40),
          suite.sha256(plain),
          suite.crc32(plain, seed),
        ]
      })
      expect(inWeb).toEqual(inNode)
    }),
  )
})

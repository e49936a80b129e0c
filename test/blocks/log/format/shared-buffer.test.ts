import { nodeCipherSuite as suite } from 'leastwise/raftlog/node/parts'
import { sealFrame } from 'leastwise/raftlog/parts'
import { expect, test } from 'vitest'
import { openFrame } from '../../../../blocks/log/src/files/frame.ts'

test('a call with too long a header hash changes no later frame of the process', () => {
  const context = { key: suite.aead(new Uint8Array(32)), headerHash: new Uint8Array(32), life: 0 }
  const place = { number: 1, previous: new Uint8Array(16) }
  const head = { type: 1, count: 1, bodyBytes: 1, index: 1n, term: 1n }
  const frame = Buffer.concat(sealFrame(context, place, head, Uint8Array.of(7), suite).parts)
  expect(openFrame({ ...context, headerHash: new Uint8Array(64).fill(1) }, place, frame)).toBeNull()
  expect(openFrame(context, place, frame)?.[0]).toBe(7)
})

import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { generateUnlockKey } from '@leastwise/base/node/unlock-key.ts'
import { nodeCipherSuite } from '@leastwise/raftlog/node/cipher-suite.ts'
import { openEnvelope } from 'leastwise/raftlog'
import { expect, it } from 'vitest'
import { MESSY_FILES } from '../../../support/messy-files.ts'

/** The SQLite of a Durable Object returns this for a BLOB. */
const blobOf = (bytes: Uint8Array): Uint8Array => Uint8Array.from(bytes).buffer as never

it.each(MESSY_FILES)('an envelope in ArrayBuffers opens and rotates with key files as %s', async (_name, mess) => {
  let stored: Uint8Array | null = null
  const keys = {
    load: async () => stored,
    save: async (bytes: Uint8Array) => {
      stored = blobOf(bytes)
    },
  }
  const options = { clusterId: 'c', logId: 'l', keys, suite: nodeCipherSuite, random: systemRandom }
  const unlockKey = generateUnlockKey()
  using first = await openEnvelope({ ...options, unlockKey: mess(`${generateUnlockKey()}\n`), create: true })
  const record = blobOf(first.encrypt('a', Uint8Array.of(42)))
  await first.rotate(mess(`${unlockKey}\n`) as string)
  expect(await first.prune([record])).toBe(1)
  using second = await openEnvelope({ ...options, unlockKey })
  expect(second.decrypt('a', record)).toEqual(Uint8Array.of(42))
})

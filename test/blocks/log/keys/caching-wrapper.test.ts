import { join } from 'node:path'
import { Readable } from 'node:stream'
import { createLog, fileKeyStore, nodeCipherSuite, openLog, systemRandom } from 'leastwise/raftlog/node'
import {
  anyOf,
  createBackup,
  type KeyWrapper,
  memoryLog,
  openEnvelope,
  unlockKeyWrapper,
  verifyBackup,
} from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { ownWrapper, unwrapOwnKey } from '../../../../packages/base/src/copies/unwrapped-keys.ts'
import { tempDir } from '../../../support/temp-dir.ts'

const IDS = { clusterId: 'shop', logId: 'node-1' }
const PORTS = { suite: nodeCipherSuite, random: systemRandom }

/** Returns the same array for the same wrapped key, as a wrapper does that saves calls of its key service. */
function cachingWrapper(): KeyWrapper {
  const service = unlockKeyWrapper(systemRandom.bytes(32), systemRandom)
  const results = new Map<string, ReturnType<KeyWrapper['unwrap']>>()
  const unwrap: KeyWrapper['unwrap'] = (wrapped) => {
    const name = Buffer.from(wrapped).toString('hex')
    if (!results.has(name)) results.set(name, service.unwrap(wrapped))
    return results.get(name) ?? null
  }
  return { id: 'kms', wrap: service.wrap, unwrap }
}

describe.each([
  ['alone', cachingWrapper],
  ['in anyOf', () => anyOf([cachingWrapper()])],
])('a wrapper that caches its results, %s', (_, createWrapper) => {
  it('opens a log again', async () => {
    const root = tempDir()
    const keys = fileKeyStore(join(root, 'keys'))
    const place = { ...IDS, directory: join(root, 'log'), keys, wrapper: createWrapper() }
    await (await createLog(place)).close()
    for (const index of [1n, 2n, 3n]) {
      await using log = await openLog(place)
      expect((await log.append([Uint8Array.of(1)])).last).toBe(index)
    }
  })

  it('opens an envelope again', async () => {
    const options = { ...IDS, ...PORTS, keys: fileKeyStore(join(tempDir(), 'keys')), unlockKey: createWrapper() }
    using first = await openEnvelope({ ...options, create: true })
    const record = first.encrypt('a', Uint8Array.of(7))
    for (let round = 0; round < 3; round += 1) {
      using envelope = await openEnvelope(options)
      expect(envelope.decrypt('a', record)).toEqual(Uint8Array.of(7))
    }
  })

  it('verifies a backup again', async () => {
    const wrapper = createWrapper()
    const pieces: Uint8Array[] = []
    for await (const piece of createBackup(memoryLog(), { ...IDS, ...PORTS, wrapper, now: 0 })) pieces.push(piece)
    for (let round = 0; round < 2; round += 1) {
      const verified = await verifyBackup(Readable.from(pieces), { suite: nodeCipherSuite, wrapper })
      expect(verified.header.logId).toBe(IDS.logId)
    }
  })
})

it('the result of a wrapper of our own is not copied, so that no unwiped key remains', async () => {
  const key = Uint8Array.of(1, 2, 3)
  const wrapper = ownWrapper({ id: 'ours', wrap: () => key, unwrap: () => key })
  expect(await unwrapOwnKey({ ...wrapper, id: 'renamed' }, key)).toBe(key)
})

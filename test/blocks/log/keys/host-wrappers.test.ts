import { anyOf, derivedKeyWrapper, type KeyWrapper, type LogFiles } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { MemoryKeys, wrapperFor } from '../../../packages/raftlog/envelope/envelope-bed.ts'
import { seededRandom } from '../../../support/seeded-random.ts'
import { fakePeer } from '../support/anchor-support.ts'
import { backupOf, restoreOn } from '../support/backup-support.ts'
import { crashDisk } from '../support/crash-disk.ts'
import { createOn, openOn, readAll, utf8 } from '../support/log-support.ts'

const [former, kms] = [wrapperFor(1), wrapperFor(2)]
const ROTATION = { snapshot: async () => await Promise.resolve({ index: 1n, term: 1n, data: utf8('state') }) }
const OWN_RESULT = 'cannot unwrap its own result'

describe.each<[string, Partial<KeyWrapper>, string]>([
  ['may only encrypt', { unwrap: async () => await Promise.reject(new Error('denied')) }, 'denied'],
  ['cuts its result', { wrap: async (key) => (await kms.wrap(key)).slice(1) }, OWN_RESULT],
  ['wraps only 32 bytes', { wrap: async (key) => await kms.wrap(key.slice(0, 32)) }, OWN_RESULT],
  ['treats the key as text', { wrap: async (key) => await kms.wrap(utf8(String(key))) }, OWN_RESULT],
  ['has an id of 129 characters', { id: 'k'.repeat(129) }, '1 to 128'],
])('a wrapper that %s', (_, fault, message) => {
  const wrapper = { ...kms, ...fault }

  it.each(['lock', 'rewrap'] as const)('is refused by %s, and the log keeps its former key', async (method) => {
    const disk = crashDisk()
    const log = await createOn(disk, { wrapper: former })
    await log.append([utf8('a')])
    await expect(log[method](wrapper, ROTATION)).rejects.toThrow(message)
    await log.append([utf8('b')])
    await log.close()
    expect(await readAll(await openOn(disk, { wrapper: former }))).toEqual(['1:1:a', '2:1:b'])
  })

  it('leaves no key ring that would block the creation of a log', async () => {
    const disk = crashDisk()
    await expect(createOn(disk, { wrapper })).rejects.toThrow(message)
    expect((await createOn(disk, { wrapper: former })).lastIndex).toBe(0n)
  })
})

it('a log locks with anyOf, and with a derived wrapper that has forgotten its unlock key', async () => {
  const derived = derivedKeyWrapper(new Uint8Array(32).fill(2), seededRandom(1))
  derived.forget()
  const disk = crashDisk()
  const log = await createOn(disk)
  await log.append([utf8('a')])
  await log.rewrap(anyOf([former, kms]))
  await log.rewrap(derived)
  await log.close()
  expect(await readAll(await openOn(disk, { wrapper: kms }))).toEqual(['1:1:a'])
})

it('a log with an anchor takes a key store that is an instance of a class', async () => {
  const [disk, parts] = [crashDisk(), { keys: new MemoryKeys(), anchoring: { anchor: fakePeer().anchor } }]
  const log = await createOn(disk, parts)
  await log.append([utf8('a')])
  await log.close()
  await using reopened = await openOn(disk, parts)
  expect(await readAll(reopened)).toEqual(['1:1:a'])
})

it('a restore takes files whose methods are inherited', async () => {
  const [log, disk] = [await createOn(crashDisk()), crashDisk()]
  await log.append([utf8('a')])
  await restoreOn(disk, (await backupOf(log)).bytes, { files: Object.create(disk.files) as LogFiles })
  expect(await readAll(await openOn(disk))).toEqual(['1:1:a'])
})

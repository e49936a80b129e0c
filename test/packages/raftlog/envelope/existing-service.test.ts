import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../support/seeded-random.ts'
import { DATA, KEY, MemoryKeys, open, setUp } from './envelope-bed.ts'

const MASTER_KEY = Buffer.from(seededRandom(1).bytes(32))

describe('openEnvelope', () => {
  it.each([
    ['hex', MASTER_KEY.toString('hex')],
    ['base64', MASTER_KEY.toString('base64')],
    ['32 bytes', MASTER_KEY],
    ['a passphrase', 'walnut harbour quiet lantern'],
  ])('names the two wrappers for a master key as %s, and hides the key', async (_, unlockKey) => {
    const opening = setUp({ unlockKey })
    await expect(opening).rejects.toThrowCode('UNLOCK_KEY_MALFORMED')
    await expect(opening).rejects.toThrow(/unlockKeyWrapper.*passphraseWrapper/)
    expect(await opening.catch(String)).not.toContain(unlockKey.toString().slice(0, 6))
  })

  it.each([
    ['empty', ' \n', 'it is empty'],
    ['cut', KEY.slice(0, -1), 'copy the whole key'],
  ])('does not take an unlock key that is %s for a master key', async (_, unlockKey, message) => {
    await expect(setUp({ unlockKey })).rejects.toThrow(message)
  })

  it('tells the loser of a compare-and-swap of the other envelope', async () => {
    const keys = new MemoryKeys()
    const loseToOther = async (): Promise<void> => {
      await open(keys, { create: true })
    }
    const opening = open({ load: async () => await keys.load(), save: loseToOther }, { create: true })
    await expect(opening).rejects.toThrowCode('STORE_FAILED')
    await expect(opening).rejects.toThrow('another envelope')
  })
})

it('an envelope advises opening it again after another one has rotated the keys', async () => {
  const { keys, envelope } = await setUp()
  const other = await open(keys)
  await other.rotate()
  const record = other.encrypt('2', DATA)
  expect(() => envelope.decrypt('2', record)).toThrow('open the envelope again')
  expect((await open(keys)).decrypt('2', record)).toEqual(DATA)
})

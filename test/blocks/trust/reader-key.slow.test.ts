import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { openReaderKey } from 'leastwise/trust/node'
import { describe, expect, it } from 'vitest'
import { createAgeKey } from '../../../blocks/trust/src/node/sealed/age.ts'
import { formatReaderKey } from '../../../blocks/trust/src/node/sealed/reader-key.ts'
import { createSealingZone } from './sealing-support.ts'

const ROOT = 'ab'.repeat(32)
const createKeyText = async (): Promise<string> => formatReaderKey('pay', ROOT, (await createAgeKey()).identity)

describe('the text of a reader key', () => {
  it('has at most 16 KiB', async () => {
    const text = await createKeyText()
    await expect(openReaderKey(text.padEnd(16_384))).resolves.toMatchObject({ zone: 'pay', root: ROOT })
    await expect(openReaderKey(text.padEnd(16_385))).rejects.toThrowCode('READER_KEY_INVALID')
  })

  it('may repeat its zone, but may not name a second one', async () => {
    const text = await createKeyText()
    await expect(openReaderKey(`${text}# zone: pay\n`)).resolves.toMatchObject({ zone: 'pay' })
    await expect(openReaderKey(`${text}# zone: web\n`)).rejects.toThrowCode('READER_KEY_INVALID')
  })

  it('is refused without its last character', async () => {
    const text = (await createKeyText()).trimEnd()
    await expect(openReaderKey(text)).resolves.toMatchObject({ zone: 'pay' })
    await expect(openReaderKey(text.slice(0, -1))).rejects.toThrowCode('READER_KEY_INVALID')
  })
})

describe('a reader key', () => {
  it('refuses a signed file under a name that has no sealed secret', async () => {
    const { seal, readerKey, verified } = await createSealingZone()
    const [file, key] = [await seal('db', 'one'), await openReaderKey(readerKey)]
    const repository = await verified()
    expect(Buffer.from(await key.verify(repository, 'db', file, Date.now())()).toString()).toBe('one')
    expect(() => key.verify(repository, 'api', file, Date.now())).toThrowCode('SEALED_VALUE_REFUSED')
  })

  it('refuses a signed file that is still sealed for the former zone key', async () => {
    const { seal, publisher, directory, readerKey, verified } = await createSealingZone()
    const [file, key] = [await seal('db', 'one'), await openReaderKey(readerKey)]
    rmSync(join(directory, 'sealed/pay/db.age'))
    await publisher.createZone({ zone: 'pay', newKey: true })
    const repository = await verified()
    const verify = () => key.verify(repository, 'db', file, Date.now())
    expect(verify).toThrowCode('SEALED_VALUE_REFUSED')
    expect(verify).toThrow('sealed for a former zone key')
  })
})

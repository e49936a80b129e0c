import { readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openPublisher } from 'leastwise/trust/node'
import { describe, expect, it } from 'vitest'
import { clearWrapper } from '../../../blocks/mtls/src/key-file/key-file.ts'
import { createAgeKey } from '../../../blocks/trust/src/node/sealed/age.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { createSealingZone } from './sealing-support.ts'

describe('a publisher of sealed secrets', () => {
  it('seals values of 1 to 511,687 bytes', async () => {
    const { seal } = await createSealingZone()
    for (const size of [0, 511_688])
      await expect(seal('db', new Uint8Array(size))).rejects.toThrowCode('SEALED_VALUE_SIZE')
    for (const size of [1, 511_687])
      expect((await seal(`db-${size}`, new Uint8Array(size))).length).toBeGreaterThan(size)
  })

  it('rotates only a secret that exists, and only to another value', async () => {
    const { seal, publisher } = await createSealingZone()
    const [db, api] = [
      { zone: 'pay', name: 'db' },
      { zone: 'pay', name: 'api' },
    ]
    await seal('db', 'one')
    await expect(publisher.seal({ ...api, value: 'two', next: true })).rejects.toThrowCode('NAME_INVALID')
    await expect(publisher.seal({ ...db, value: 'one', next: true })).rejects.toThrowCode('NAME_INVALID')
    await publisher.seal({ ...db, value: 'two', next: true })
    await expect(publisher.endRotation({ ...api, keep: 'new' })).rejects.toThrowCode('NAME_INVALID')
    expect((await publisher.status()).zones).toMatchObject([{ secrets: ['db'], rotating: ['db'] }])
  })

  it('tells an unknown zone from a missing former value in a rollback', async () => {
    const { publisher } = await createSealingZone()
    await expect(publisher.rollBack({ zone: 'web', name: 'db' })).rejects.toThrowCode('ZONE_UNKNOWN')
    await expect(publisher.rollBack({ zone: 'pay', name: 'db' })).rejects.toThrowCode('SEALED_FILE_MISSING')
  })

  it('does not replace signed work that has the name of a sealed value', async () => {
    const { seal, publisher } = await createSealingZone()
    await publisher.sign({ 'sealed/pay/db': { command: ['bill'] } })
    await expect(seal('db', 'one')).rejects.toThrowCode('NAME_INVALID')
    expect(await publisher.list()).toMatchObject([{ name: 'sealed/pay/db' }])
  })

  it('refuses to list the files of an unknown zone while a draft waits for signatures', async () => {
    const { publisher, published } = await createSealingZone()
    const root = readFileSync(join(published, 'root.json'))
    const other = await openPublisher({ directory: join(tempDir(), 'other'), wrapper: clearWrapper, root })
    await publisher.rotate('targets', { keys: [await other.createKey()] })
    expect((await publisher.status()).draft).toHaveProperty('id')
    expect(await publisher.sealedFiles({ zone: 'pay' })).toEqual(new Map())
    await expect(publisher.sealedFiles({ zone: 'web' })).rejects.toThrowCode('ZONE_UNKNOWN')
  })

  it("deletes a secret's unsigned files only if the signed value is present", async () => {
    const { seal, publisher, directory } = await createSealingZone()
    await seal('db', 'one')
    const values = join(directory, 'sealed/pay')
    writeFileSync(join(values, 'db.age.former'), 'a file from a backup')
    renameSync(join(values, 'db.age'), join(directory, 'moved'))
    await expect(publisher.sealedFiles({ zone: 'pay' })).rejects.toThrowCode('SEALED_FILE_MISSING')
    expect(readdirSync(values)).toEqual(['db.age.former'])
    renameSync(join(directory, 'moved'), join(values, 'db.age'))
    await publisher.sealedFiles({ zone: 'pay' })
    expect(readdirSync(values)).toEqual(['db.age'])
  })

  it('changes the rescue key of a zone only to a public key, and only with the option replace', async () => {
    const { publisher } = await createSealingZone()
    const { identity, recipient } = await createAgeKey()
    const zone = 'pay'
    await expect(publisher.createZone({ zone, rescue: identity, replace: true })).rejects.toThrowCode('KEY_INVALID')
    await expect(publisher.createZone({ zone, rescue: recipient })).rejects.toThrowCode('STATE_EXISTS')
    await expect(publisher.createZone({ zone, rescue: recipient, replace: true })).resolves.toBeUndefined()
  })

  it("refuses a new reader with the name of a zone's reader", async () => {
    const { publisher } = await createSealingZone()
    await expect(publisher.addReader({ zone: 'pay', name: 'pool' })).rejects.toThrowCode('NAME_INVALID')
    await expect(publisher.addReader({ zone: 'pay', name: 'other' })).resolves.toContain('# zone: pay')
  })
})

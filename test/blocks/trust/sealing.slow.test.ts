import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { clearWrapper } from '@leastwise/mtls/key-file/key-file.ts'
import { passphraseWrapper } from 'leastwise/raftlog/node'
import { admit, createTrust, type Repository } from 'leastwise/trust'
import { directorySource, openPublisher, openReaderKey, systemTrust } from 'leastwise/trust/node'
import { describe, expect, it, vi } from 'vitest'
import { openPublisher as openFromSources } from '../../../blocks/trust/src/node/publisher/open-publisher.ts'
import { createAgeKey, decrypt, decryptIdentity } from '../../../blocks/trust/src/node/sealed/age.ts'
import { MAX_SECRET_BYTES } from '../../../packages/secrets/src/limits.ts'
import { copyData } from '../../support/copy-data.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { createSealingZone, writeFiles } from './sealing-support.ts'

/** After this many further writes, each write of a publisher fails, as if its process had been killed. */
const writes = vi.hoisted(() => ({ left: Infinity }))
vi.mock(import('../../../blocks/trust/src/node/publications/publisher-files.ts'), async (original) => {
  const { replaceFile, ...others } = await original()
  return {
    ...others,
    replaceFile: async (...given: Parameters<typeof replaceFile>) => {
      writes.left -= 1
      if (writes.left < 0) throw new Error('killed')
      await replaceFile(...given)
    },
  }
})

const DAY_MS = 24 * 60 * 60 * 1000
const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString()
const open = async (readerKey: string, repository: Repository, name: string, file: Uint8Array, now = Date.now()) =>
  text(await (await openReaderKey(readerKey)).verify(repository, name, file, now)())

describe('sealing', () => {
  it('a reader opens the signed value, and refuses a swapped, plain or older one', async () => {
    const { seal, readerKey, verified, published } = await createSealingZone()
    const [old, current, other] = [await seal('db', 'one'), await seal('DB', 'two'), await seal('api', 'three')]
    const repository = await verified()
    expect(await open(readerKey, repository, 'Db', current)).toBe('two')
    for (const file of [old, other, Buffer.from('two'), current.subarray(1)])
      await expect(open(readerKey, repository, 'db', file)).rejects.toThrowCode('SEALED_VALUE_REFUSED')
    await expect(open(readerKey, repository, 'none', current)).rejects.toThrowCode('SEALED_VALUE_REFUSED')
    await expect(open(readerKey, repository, 'db', current, Date.now() + 15 * DAY_MS)).rejects.toThrowCode(
      'METADATA_EXPIRED',
    )
    const metadata = readdirSync(published)
      .map((name) => readFileSync(join(published, name), 'utf8'))
      .join('')
    for (const form of ['base64', 'hex'] as const)
      expect(metadata).not.toContain(Buffer.from(current.subarray(-24)).toString(form))
  })

  it('gives the same file for the same value, and a second rollback undoes the first', async () => {
    const { seal, publisher, readerKey, verified } = await createSealingZone()
    const [one, two] = [await seal('db', 'one'), await seal('db', 'two')]
    expect(await seal('db', 'two')).toEqual(two)
    expect(await publisher.rollBack({ zone: 'pay', name: 'db' })).toEqual(one)
    expect(await publisher.rollBack({ zone: 'pay', name: 'db' })).toEqual(two)
    expect(await publisher.rollBack({ zone: 'pay', name: 'db' })).toEqual(one)
    await seal('new', 'one')
    await expect(publisher.rollBack({ zone: 'pay', name: 'new' })).rejects.toThrowCode('SEALED_FILE_MISSING')
    await expect(open(readerKey, await verified(), 'db', two)).rejects.toThrowCode('SEALED_VALUE_REFUSED')
    expect(await open(readerKey, await verified(), 'db', one)).toBe('one')
  })

  it.each(['former', 'new'] as const)('has two valid values in a rotation, and keeps the %s one', async (keep) => {
    const { seal, publisher, readerKey, verified, directory } = await createSealingZone()
    const files = {
      former: await seal('db', 'former'),
      new: await publisher.seal({ zone: 'pay', name: 'db', value: 'new', next: true }),
    }
    for (const [value, file] of Object.entries(files))
      expect(await open(readerKey, await verified(), 'db', file)).toBe(value)
    for (const _ of [1, 2]) await publisher.endRotation({ zone: 'pay', name: 'db', keep })
    expect(await open(readerKey, await verified(), 'db', files[keep])).toBe(keep)
    const other = files[keep === 'new' ? 'former' : 'new']
    await expect(open(readerKey, await verified(), 'db', other)).rejects.toThrowCode('SEALED_VALUE_REFUSED')
    expect(readdirSync(join(directory, 'sealed/pay'))).toEqual(['db.age'])
  })

  it('a removed reader opens no new file, and each value is listed until it has changed', async () => {
    const { seal, publisher, readerKey, verified } = await createSealingZone()
    const staying = await publisher.addReader({ zone: 'pay', name: 'other' })
    const before = await seal('db', 'one')
    await seal('api', 'two')
    for (const _ of [1, 2]) await publisher.removeReader({ zone: 'pay', name: 'pool' })
    await expect(publisher.removeReader({ zone: 'pay', name: 'typo' })).rejects.toThrowCode('NAME_INVALID')
    const [after, repository] = [(await publisher.sealedFiles({ zone: 'pay' })).get('db')!, await verified()]
    expect(await open(staying, repository, 'db', after)).toBe('one')
    await expect(open(staying, repository, 'db', before)).rejects.toThrowCode('SEALED_VALUE_REFUSED')
    await expect(open(readerKey, repository, 'db', after)).rejects.toThrowCode('READER_KEY_INVALID')
    await seal('api', 'two')
    await seal('db', 'changed')
    const { zones, warnings } = await publisher.status()
    expect(zones).toEqual([{ zone: 'pay', readers: ['other'], secrets: ['api', 'db'], rotating: [], exposed: ['api'] }])
    expect(warnings).toEqual([expect.stringContaining('zone pay: api;')])
  })

  it('the former zone key opens no file after a removal or a new rescue key', async () => {
    const { seal, publisher, rescue, directory } = await createSealingZone()
    await seal('db', 'one')
    const zoneKey = async (): Promise<string> =>
      readFileSync(
        join(directory, 'keys', readdirSync(join(directory, 'keys')).find((name) => name.startsWith('pay.'))!),
        'utf8',
      ).trim()
    const former = await zoneKey()
    expect(text(await decrypt(former, readFileSync(join(directory, 'sealed/pay/db.age'))))).toBe('one')
    await publisher.createZone({ zone: 'pay', rescue: ` ${rescue.recipient}\r\n` })
    const { recipient } = await createAgeKey()
    await expect(publisher.createZone({ zone: 'pay', rescue: recipient })).rejects.toThrowCode('STATE_EXISTS')
    await publisher.createZone({ zone: 'pay', rescue: recipient, replace: true })
    await expect(decrypt(former, readFileSync(join(directory, 'sealed/pay/db.age')))).rejects.toThrow('no identity')
  })

  it('the rescue key still opens the values of a backup from before a removal', async () => {
    const { seal, publisher, rescue, directory } = await createSealingZone()
    const [sealed, backup] = [join(directory, 'sealed'), join(tempDir(), 'sealed')]
    await seal('db', 'one')
    copyData(sealed, backup)
    await publisher.removeReader({ zone: 'pay', name: 'pool' })
    rmSync(sealed, { recursive: true })
    copyData(backup, sealed)
    for (const _ of [1, 2])
      await expect(publisher.sealedFiles({ zone: 'pay' })).rejects.toThrowCode('SEALED_FILE_MISSING')
    const zoneKey = await decryptIdentity(rescue.identity, readFileSync(join(sealed, 'pay.age.former'), 'utf8'))
    expect(text(await decrypt(zoneKey, readFileSync(join(sealed, 'pay/db.age'))))).toBe('one')
  })

  it.each(['seal', 'reader rm'])('%s is finished by the same call after a kill at any write', async (command) => {
    const { seal, publisher, directory } = await createSealingZone()
    const staying = await publisher.addReader({ zone: 'pay', name: 'other' })
    await seal('db', 'one')
    await seal('api', 'two')
    let kills = 0
    for (let isKilled = true; isKilled; kills += 1) {
      const copy = join(tempDir(), 'trust')
      copyData(directory, copy)
      const again = async () => await openFromSources({ directory: copy, wrapper: clearWrapper })
      const act = async (): Promise<unknown> => {
        const sealer = await again()
        return await (command === 'seal'
          ? sealer.seal({ zone: 'pay', name: 'db', value: 'new' })
          : sealer.removeReader({ zone: 'pay', name: 'pool' }))
      }
      writes.left = kills
      isKilled = await act().then(
        () => false,
        () => true,
      )
      writes.left = Infinity
      writeFiles(copy, [['sealed/pay/.db.age.0123456789abcdef', Uint8Array.of(1)]])
      await act()
      const parts = systemTrust({ file: join(copy, 'node'), source: directorySource(join(copy, 'public')) })
      const repository = await (await createTrust((await openReaderKey(staying)).root, parts)).refresh()
      const valueOf = async (name: string) =>
        await open(staying, repository, name, readFileSync(join(copy, `sealed/pay/${name}.age`)))
      expect([await valueOf('db'), await valueOf('api')]).toEqual([command === 'seal' ? 'new' : 'one', 'two'])
      expect(readdirSync(join(copy, 'sealed/pay'))).toEqual([
        'api.age',
        'db.age',
        ...(command === 'seal' ? ['db.age.former'] : []),
      ])
      expect((await (await again()).status()).zones?.[0]?.readers).toEqual(
        command === 'seal' ? ['other', 'pool'] : ['other'],
      )
    }
    expect(kills).toBeGreaterThan(6)
  })

  it('publishes nothing and leaves no unencrypted key if the passphrase is missing', async () => {
    const { seal, publisher, directory, rescue } = await createSealingZone({
      wrapper: passphraseWrapper('six words that a machine chose'),
    })
    await seal('db', 'one')
    const keys = readdirSync(join(directory, 'keys'))
    for (const name of keys) expect(readFileSync(join(directory, 'keys', name), 'latin1')).not.toContain('AGE-SECRET')
    const locked = await openPublisher({ directory, wrapper: clearWrapper })
    await expect(locked.addReader({ zone: 'pay', name: 'x' })).rejects.toThrowCode('SEALED_FILE_MISSING')
    for (const call of [
      () => locked.removeReader({ zone: 'pay', name: 'pool' }),
      () => locked.createZone({ zone: 'web', rescue: rescue.recipient }),
      () => locked.rotate('targets'),
      () => locked.delegate('build', ['*']),
    ])
      await expect(call()).rejects.toThrowCode('KEY_FILE_LOCKED')
    expect(readdirSync(join(directory, 'keys'))).toEqual(keys)
    expect((await publisher.status()).zones?.[0]?.readers).toEqual(['pool'])
  })

  it.each(['sealed/pay/db.age', 'keys/pay.'])(
    'removes a reader without the file %s, and names the lost value',
    async (lacking) => {
      const { seal, publisher, directory, readerKey, verified } = await createSealingZone()
      await publisher.addReader({ zone: 'pay', name: 'stolen' })
      const before = await seal('db', 'one')
      const name = readdirSync(directory, { recursive: true, encoding: 'utf8' }).find((one) => one.startsWith(lacking))!
      const content = readFileSync(join(directory, name))
      rmSync(join(directory, name))
      await publisher.removeReader({ zone: 'pay', name: 'stolen' })
      const { zones, warnings } = await publisher.status()
      expect(zones).toMatchObject([{ readers: ['pool'], lost: ['db'], exposed: ['db'] }])
      expect(warnings?.at(-1)).toMatch(/are lost.*: db;/)
      expect((await publisher.sealedFiles({ zone: 'pay' })).size).toBe(0)
      await expect(open(readerKey, await verified(), 'db', before)).rejects.toThrowCode('SEALED_VALUE_REFUSED')

      writeFiles(directory, [[name, content]])
      await publisher.removeReader({ zone: 'pay', name: 'stolen' })
      const after = (await publisher.sealedFiles({ zone: 'pay' })).get('db')!
      expect(await open(readerKey, await verified(), 'db', after)).toBe('one')
      expect((await publisher.status()).zones?.[0]).not.toHaveProperty('lost')
    },
  )

  it('warns of an unknown zone or secret, and of a replaced signature', async () => {
    const warnings: string[] = []
    const { seal, publisher } = await createSealingZone({ onWarning: (one) => void warnings.push(one) })
    await seal('db', 'one')
    const sign = async (name: string, work: object): Promise<string> => {
      await publisher.sign({ [name]: { command: ['bill'], ...work } })
      return warnings.splice(0).join('\n')
    }
    for (const _ of [1, 2]) expect(await sign('bill', { zone: 'pay', sealed: { db: 'db' } })).toBe('')
    expect(await sign('bill', { zone: 'pya', sealed: { db: 'db' } })).toMatch(/zone pya.*\n.*differs in: zone;/)
    expect(await sign('a', { zone: 'pay', sealed: { db: 'bd' } })).toContain('needs bd')
    expect(await sign('b', { secrets: { db: 'DB' } })).toContain('sealed in the zone pay')
    expect([await sign('c', { zone: 'test' }), await sign('d', { zone: 'test' })]).toEqual([
      expect.stringContaining('zone test'),
      '',
    ])
  })

  it('a value that needs two signatures is valid after the second one', async () => {
    const { seal, publisher, directory, readerKey, verified } = await createSealingZone()
    const second = join(tempDir(), 'second')
    const root = readFileSync(join(directory, 'public/root.json'))
    const other = await openPublisher({ directory: second, wrapper: clearWrapper, root })
    const [own, others] = [await publisher.createKey(), await other.createKey()]
    const carry = (from: string, to: string): void => {
      rmSync(join(to, 'draft'), { recursive: true, force: true })
      for (const name of ['public', 'draft']) copyData(join(from, name), join(to, name))
    }
    const countersign = async (): Promise<void> => {
      carry(directory, second)
      const { id } = (await other.status()).draft!
      await other.countersign(id)
      carry(second, directory)
      await publisher.countersign(id)
    }
    await publisher.rotate('targets', { keys: [own, others] })
    await countersign()
    const file = await seal('db', 'one')
    await expect(open(readerKey, await verified(), 'db', file)).rejects.toThrowCode('SEALED_VALUE_REFUSED')
    await countersign()
    expect(
      await open(readerKey, await verified(), 'db', (await publisher.sealedFiles({ zone: 'pay' })).get('db')!),
    ).toBe('one')
  })

  it('refuses wrong input with a code, and takes the largest value', async () => {
    const { seal, publisher, rescue, directory } = await createSealingZone()
    expect((await seal('big', new Uint8Array(511_687))).length).toBe(MAX_SECRET_BYTES)
    expect(statSync(join(directory, 'sealed/pay/big.age')).mode & 0o777).toBe(0o600)
    for (const value of ['', new Uint8Array(511_688)])
      await expect(seal('db', value)).rejects.toThrowCode('SEALED_VALUE_SIZE')
    for (const name of ['', '../db', 'a/b', 'a b', 'x'.repeat(65)])
      await expect(seal(name, 'v')).rejects.toThrowCode('NAME_INVALID')
    await expect(publisher.seal({ zone: 'web', name: 'db', value: 'v' })).rejects.toThrowCode('ZONE_UNKNOWN')
    await expect(publisher.seal({ zone: '../pay', name: 'db', value: 'v' })).rejects.toThrowCode('ZONE_MALFORMED')
    await expect(publisher.addReader({ zone: 'pay', name: 'POOL' })).rejects.toThrowCode('NAME_INVALID')
    for (const key of ['', rescue.identity, rescue.recipient.slice(0, -1), 'ssh-ed25519 AAAA'])
      await expect(publisher.createZone({ zone: 'web', rescue: key })).rejects.toThrowCode('KEY_INVALID')
  })

  it('keeps zones and sealed values apart from work, and from delegated roles', async () => {
    const warnings: string[] = []
    const { seal, publisher, readerKey, verified } = await createSealingZone({
      onWarning: (one) => void warnings.push(one),
    })
    const file = await seal('db', 'one')
    expect([await publisher.list(), warnings]).toEqual([[], []])
    await expect(publisher.sign({ 'sealed/pay/db': { command: ['x'] } })).rejects.toThrowCode('NAME_INVALID')
    await expect(publisher.sign({ 'zones/pay': null })).rejects.toThrowCode('NAME_INVALID')
    await publisher.sign({ 'sealed/pay/api': { command: ['x'] }, 'sealed/pay/db': null })
    await expect(seal('api', 'v')).rejects.toThrowCode('NAME_INVALID')
    await publisher.delegate('build', ['sealed/pay/*'])
    const sha256 = Buffer.from(await crypto.subtle.digest('SHA-256', Uint8Array.from(file))).toString('hex')
    await publisher.sign({ 'sealed/pay/db': { image: { sha256, length: file.length } } }, 'build')
    await expect(open(readerKey, await verified(), 'db', file)).rejects.toThrowCode('SEALED_VALUE_REFUSED')
  })

  it('work with a sealed secret is signed exactly, and for one zone', async () => {
    const { publisher, verified } = await createSealingZone()
    const work = { command: ['bill'], sealed: { db: 'db' }, zone: 'pay' }
    await publisher.sign({ bill: work, any: { command: ['any'], may: { secrets: ['*'] } } })
    const repository = await verified()
    const ask = (command: string, fields: object, zone = 'pay') => {
      const verdict = admit(repository, { image: null, command: [command], wants: {}, fields }, { zone }, Date.now())
      return verdict.allowed || verdict.reasons.map(({ code }) => code).join()
    }
    expect(ask('bill', { sealed: { db: 'db' } })).toBe(true)
    expect(ask('bill', { sealed: { db: 'db' } }, 'web')).toBe('OTHER_ZONE')
    expect(ask('bill', { sealed: { db: 'api' } })).toBe('FIELD_DIFFERS')
    expect(ask('bill', { secrets: { db: 'db' } })).toBe('FIELD_DIFFERS,NOT_PERMITTED')
    expect(ask('any', { sealed: { db: 'db' } })).toBe('NOT_PERMITTED')
    const { zone: _, ...withoutZone } = work
    for (const wrong of [
      withoutZone,
      { ...work, may: { environment: ['*'] } },
      { ...work, secrets: { db: 'x' } },
      { command: ['x'], openOutput: true },
    ])
      await expect(publisher.sign({ wrong })).rejects.toThrowCode('METADATA_MALFORMED')
    expect((await publisher.list()).find(({ name }) => name === 'bill')?.work).toEqual(work)
  })

  it('freshMs shortens the time for which a source can hide a publication, also for later publishers', async () => {
    const { directory, verified } = await createSealingZone({ freshMs: DAY_MS })
    await (await openPublisher({ directory, wrapper: clearWrapper })).renew()
    expect(Math.round(((await verified()).expires - Date.now()) / DAY_MS)).toBe(1)
    await expect(openPublisher({ directory, wrapper: clearWrapper, freshMs: 5 })).rejects.toThrow(RangeError)
  })
})

describe('a reader key', () => {
  it('is read as editors, shells and Windows save it', async () => {
    const { readerKey, verified } = await createSealingZone()
    const [windows, repository] = [`\ufeff${readerKey.replaceAll('\n', '\r\n')}`, await verified()]
    const forms = [
      Buffer.from(windows),
      readerKey.replaceAll('\n', ' '),
      JSON.stringify(readerKey),
      readerKey.replaceAll(/^/gm, '    '),
      readerKey + readerKey,
    ]
    for (const form of forms) {
      const key = await openReaderKey(form)
      key.check(repository)
      expect(key.zone).toBe('pay')
    }
  })

  it('is refused with a code if it is cut, changed, mixed or foreign', async () => {
    const [{ readerKey, verified, rescue }, foreign] = [await createSealingZone(), await createSealingZone({})]
    const repository = await verified()
    const cut = Array.from({ length: readerKey.length - 1 }, (_, at) => readerKey.slice(0, at))
    const changed = readerKey.replace(/.\n$/, (last) => (last === 'Q\n' ? 'P' : 'Q'))
    for (const wrong of [
      ...cut,
      changed,
      rescue.identity,
      readerKey + foreign.readerKey,
      foreign.readerKey,
      readerKey.replace('zone: pay', 'zone: web'),
      'x'.repeat(1e6),
    ]) {
      const error = await openReaderKey(wrong)
        .then((key) => {
          key.check(repository)
        })
        .catch((thrown: unknown) => thrown)
      expect(error).toMatchObject({
        code: 'READER_KEY_INVALID',
        message: expect.not.stringMatching(/KEY-1\w/) as string,
      })
    }
  })

  it('opens the stored directory of release 0.4', async () => {
    const stored = JSON.parse(readFileSync(new URL('../../vectors/trust/sealed.json', import.meta.url), 'utf8')) as {
      now: number
      readerKey: string
      files: Record<string, string>
    }
    const directory = tempDir()
    writeFiles(
      directory,
      Object.entries(stored.files).map(([name, content]) => [name, Buffer.from(content, 'base64')]),
    )
    const now = (): number => stored.now
    const parts = {
      ...systemTrust({ file: join(directory, 'node'), source: directorySource(join(directory, 'public')) }),
      now,
    }
    const trust = await createTrust((await openReaderKey(stored.readerKey)).root, parts)
    const valueIn = async (file: string) =>
      await open(
        stored.readerKey,
        await trust.refresh(),
        'db',
        readFileSync(join(directory, 'sealed/pay', file)),
        now(),
      )
    expect([await valueIn('db.age'), await valueIn('db.age.next')]).toEqual(['two', 'three'])
    const task = { image: null, command: ['bill'], wants: {}, fields: { sealed: { db: 'db' } } }
    expect(admit(trust.repository(), task, { zone: 'pay' }, now())).toMatchObject({ allowed: true, openOutput: true })
    const publisher = await openPublisher({ directory, wrapper: clearWrapper, now })
    await publisher.rollBack({ zone: 'pay', name: 'db' })
    await publisher.addReader({ zone: 'pay', name: 'later' })
    expect(await valueIn('db.age')).toBe('one')
    expect((await publisher.status()).zones?.[0]?.exposed).toEqual(['db'])
  })
})

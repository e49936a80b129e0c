import { inspect } from 'node:util'
import { Decrypter, Encrypter, generateHybridIdentity, identityToRecipient } from 'age-encryption'
import { ageWrapper, systemRandom } from 'leastwise/raftlog/node/parts'
import { anyOf, type KeyWrapper, memoryLog, unlockKeyWrapper, verifyBackup } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { restoreBackup } from '../../../../blocks/log/src/log/restore-backup.ts'
import { createAgeKey } from '../../../../blocks/trust/src/node/sealed/age.ts'
import { backupOf, inPieces, restoreOn, suite } from '../support/backup-support.ts'
import { crashDisk } from '../support/crash-disk.ts'
import { createOn, openOn, partsOn, readAll, utf8 } from '../support/log-support.ts'

const classicIdentity = async (): Promise<string> => (await createAgeKey()).identity

const KEY = new Uint8Array(32).fill(0xa9)

/** Lowers the scrypt cost. At its default cost, the library takes seconds for each passphrase. */
class QuickEncrypter extends Encrypter {
  constructor() {
    super()
    this.setScryptWorkFactor(6)
  }
}
const quickly = () => Promise.resolve({ Encrypter: QuickEncrypter, Decrypter })

describe('the age key wrapper', () => {
  it('lets each recipient restore a backup that the machine which made it cannot decrypt', async () => {
    const [mine, yours] = [await classicIdentity(), await classicIdentity()]
    const recipients = [await identityToRecipient(mine), await identityToRecipient(yours)]
    const log = memoryLog()
    await log.append([utf8('a'), utf8('b')])
    const { bytes } = await backupOf(log, { wrapper: ageWrapper({ recipients }) })
    await expect(verifyBackup(inPieces(bytes), { suite, wrapper: ageWrapper({ recipients }) })).rejects.toThrowCode(
      'KEYS_WRONG',
    )
    for (const identity of [mine, yours]) {
      const target = crashDisk()
      await restoreOn(target, bytes, {}, ageWrapper({ identities: [identity] }))
      const copy = await openOn(target)
      expect(await readAll(copy)).toEqual(['1:1:a', '2:1:b'])
      await copy.close()
    }
    const stranger = ageWrapper({ identities: [await classicIdentity()] })
    await expect(verifyBackup(inPieces(bytes), { suite, wrapper: stranger })).rejects.toThrowCode('KEYS_WRONG')
  })

  it('accepts a forged backup for public recipients, unless the digest from the receipt is given', async () => {
    const identity = await classicIdentity()
    const recipients = [await identityToRecipient(identity)]
    const mine = ageWrapper({ identities: [identity] })
    const [genuine, forged] = [memoryLog(), memoryLog()]
    await genuine.append([utf8('genuine')])
    await forged.append([utf8('forged')])
    const { bytes, receipt } = await backupOf(genuine, { wrapper: ageWrapper({ recipients }) })
    const { bytes: other } = await backupOf(forged, { wrapper: ageWrapper({ recipients }) })
    expect((await verifyBackup(inPieces(other), { suite, wrapper: mine })).proven).toBe('all')

    const { digest } = receipt
    const target = crashDisk()
    const restore = async (from: Uint8Array) =>
      await restoreBackup(inPieces(from), { wrapper: mine, log: partsOn(target), digest })
    await expect(restore(other)).rejects.toThrowCode('BACKUP_NOT_AUTHENTIC')
    await expect(openOn(target)).rejects.toThrowCode('RESTORE_UNFINISHED')
    await restore(bytes)
    expect(await readAll(await openOn(target))).toEqual(['1:1:genuine'])
  })

  it('refuses a mix of post-quantum and classic recipients, because the weakest can unwrap the key', async () => {
    const [safe, classic] = [await generateHybridIdentity(), await classicIdentity()]
    const recipients = [await identityToRecipient(safe), await identityToRecipient(classic)]
    await expect(ageWrapper({ recipients }).wrap(KEY)).rejects.toThrowCode('KEEPER_REFUSED')
    const [first = ''] = recipients
    const wrapped = await ageWrapper({ recipients: [first, first] }).wrap(KEY)
    expect(await ageWrapper({ identities: [safe, classic] }).unwrap(wrapped)).toEqual(KEY)
  })

  it('returns null for garbage, truncated data and changed data', async () => {
    const identity = await classicIdentity()
    const wrapper = ageWrapper({ recipients: [await identityToRecipient(identity)], identities: [identity] })
    const wrapped = await wrapper.wrap(KEY)
    expect(await wrapper.unwrap(wrapped)).toEqual(KEY)
    for (const garbage of [new Uint8Array(0), new Uint8Array(300), utf8('age-encryption.org/v1\n')]) {
      expect(await wrapper.unwrap(garbage)).toBeNull()
    }
    for (let at = 0; at < wrapped.length; at += 7) {
      const changed = wrapped.slice()
      changed[at]! ^= 1 << (at % 8)
      expect(await wrapper.unwrap(changed), `byte ${at}`).toBeNull()
      expect(await wrapper.unwrap(wrapped.subarray(0, at)), `cut to ${at}`).toBeNull()
    }
  })

  it('works with a passphrase instead of recipients', async () => {
    const wrapper = ageWrapper({ passphrase: 'correct horse battery staple', load: quickly })
    const wrapped = await wrapper.wrap(KEY)
    expect(await ageWrapper({ passphrase: 'correct horse battery staple' }).unwrap(wrapped)).toEqual(KEY)
    expect(await ageWrapper({ passphrase: 'wrong horse' }).unwrap(wrapped)).toBeNull()
  })

  it('refuses invalid or missing recipients and identities with a code, and does not quote them', async () => {
    for (const [options, way] of [
      [{ recipients: ['MARKED'] }, 'wrap'],
      [{ identities: ['MARKED'] }, 'unwrap'],
      [{ identities: [await classicIdentity()] }, 'wrap'],
    ] as const) {
      const error = await Promise.resolve(ageWrapper(options)[way](KEY)).catch((caught: unknown) => caught)
      expect(error).toMatchObject({ code: 'KEEPER_REFUSED' })
      expect(inspect(error, { depth: 9, showHidden: true })).not.toContain('MARKED')
    }
    expect(() => ageWrapper({})).toThrow(RangeError)
    expect(() => ageWrapper({ recipients: ['age1'], passphrase: 'x' })).toThrow(RangeError)
  })

  it('fails with a code if the age library is not installed', async () => {
    const load = () => Promise.reject(new Error('Cannot find package'))
    const wrapper = ageWrapper({ recipients: ['age1'], identities: ['AGE-SECRET-KEY-'], load })
    await expect(wrapper.wrap(KEY)).rejects.toThrowCode('KEEPER_UNREACHABLE')
    await expect(wrapper.unwrap(KEY)).rejects.toThrowCode('KEEPER_UNREACHABLE')
    await expect(wrapper.wrap(KEY)).rejects.toThrow('in a bundle give the option load')
  })
})

describe('a log whose lock is public', () => {
  /** A wrapper as version 0.1 allowed it: the same one, but not marked as public. */
  const quiet = ({ id, wrap, unwrap }: KeyWrapper): KeyWrapper => ({ id, wrap, unwrap })
  const unlockKey = (): KeyWrapper => unlockKeyWrapper(KEY, systemRandom)
  const snapshot = (atLeast: bigint) => ({ index: atLeast, term: 1n, data: utf8('state') })

  it('cannot be created, neither with age recipients alone nor combined with other wrappers', async () => {
    const identity = await classicIdentity()
    const recipients = [await identityToRecipient(identity)]
    const disk = crashDisk()
    for (const wrapper of [ageWrapper({ recipients }), anyOf([unlockKey(), ageWrapper({ recipients })])]) {
      await expect(createOn(disk, { wrapper })).rejects.toThrowCode('KEEPER_PUBLIC')
      expect(await disk.keys.load()).toBeNull()
      await using log = await createOn(crashDisk())
      await log.append([utf8('a')])
      await expect(log.rewrap(wrapper)).rejects.toThrowCode('KEEPER_PUBLIC')
      await expect(log.lock(wrapper, { snapshot })).rejects.toThrowCode('KEEPER_PUBLIC')
      expect(log.hasPublicLock).toBe(false)
    }
  })

  it('still opens if release 0.1 created it, reports hasPublicLock, and can get a secret lock', async () => {
    const identity = await classicIdentity()
    const operator = ageWrapper({ recipients: [await identityToRecipient(identity)], identities: [identity] })
    const disk = crashDisk()
    const before = await createOn(disk, { wrapper: quiet(operator) })
    await before.append([utf8('a')])
    await before.close()

    const log = await openOn(disk, { wrapper: operator })
    expect(log.hasPublicLock).toBe(true)
    expect(await readAll(log)).toEqual(['1:1:a'])
    await log.lock(unlockKey(), { snapshot })
    expect(log.hasPublicLock).toBe(false)
    await log.close()
    await expect(openOn(disk, { wrapper: operator })).rejects.toThrowCode('KEYS_WRONG')
    await using again = await openOn(disk, { wrapper: unlockKey() })
    expect(again.hasPublicLock).toBe(false)
  })

  it('does not include a log with an age passphrase, because a passphrase is secret', async () => {
    const wrapper = ageWrapper({ passphrase: 'correct horse battery staple', load: quickly })
    await using log = await createOn(crashDisk(), { wrapper })
    expect(log.hasPublicLock).toBe(false)
  })
})

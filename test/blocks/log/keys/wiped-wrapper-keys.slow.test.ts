import { randomBytes, subtle } from 'node:crypto'
import {
  ageWrapper,
  allowWeakScryptCost,
  kmsWrapper,
  passphraseWrapper,
  systemRandom,
  webCryptoWrapper,
} from 'leastwise/raftlog/node/parts'
import {
  anyOf,
  combineShares,
  derivedKeyWrapper,
  type KeyWrapper,
  memoryLog,
  splitUnlockKey,
  unlockKeyWrapper,
  verifyBackup,
} from 'leastwise/raftlog/parts'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createUnlockKeys } from '../../../../blocks/log/src/keys/node/unlock-keys.ts'
import { ownWrapper } from '../../../../packages/base/src/copies/unwrapped-keys.ts'
import { encodeUnlockKey } from '../../../../packages/base/src/text/unlock-key-text.ts'
import { keyOfSalt, SALTED_MARK, WRAPPER_SALT_BYTES } from '../../../../packages/raftlog/src/keys/key-wrapper.ts'
import { hash512 } from '../../../../packages/raftlog/src/keys/secretbox.ts'
import { labelledHash } from '../../../../packages/raftlog/src/wrappers/labelled-hash.ts'
import { parseShare } from '../../../../packages/raftlog/src/wrappers/share-text.ts'
import { requires } from '../../../support/probes.ts'
import { seededRandom } from '../../../support/seeded-random.ts'
import { cipherKeysOf, isWiped, watchBuffers } from '../../../support/watched-buffers.ts'
import { startPlugIn } from '../../external/kms/keepers-plug-in.ts'
import { backupOf, backupOptions, inPieces, suite } from '../support/backup-support.ts'
import { crashDisk } from '../support/crash-disk.ts'
import { createOn, openOn, utf8 } from '../support/log-support.ts'

const newKey = (): Uint8Array<ArrayBuffer> => new Uint8Array(randomBytes(32))
const quickPassphrase = (): KeyWrapper =>
  passphraseWrapper('a passphrase', { cost: { logN: 4, r: 8, p: 1 }, [allowWeakScryptCost]: true })

describe('a key wrapper', () => {
  /** It encrypts nothing well, but returns buffers of its own, as the library does. */
  const flip = async (bytes: Uint8Array): Promise<Uint8Array> => await Promise.resolve(bytes.map((byte) => ~byte))
  const MockAge = class {
    setPassphrase = vi.fn<() => void>()
    addPassphrase = this.setPassphrase
    addRecipient = this.setPassphrase
    addIdentity = this.setPassphrase
    encrypt = flip
    decrypt = flip
  }
  const wrappers: Record<string, () => KeyWrapper | Promise<KeyWrapper>> = {
    unlockKeyWrapper: () => unlockKeyWrapper(newKey(), systemRandom),
    derivedKeyWrapper: () => derivedKeyWrapper(newKey(), systemRandom),
    passphraseWrapper: quickPassphrase,
    anyOf: () => anyOf([quickPassphrase(), unlockKeyWrapper(newKey(), systemRandom)]),
    ageWrapper: () =>
      ageWrapper({ passphrase: 'a', load: () => Promise.resolve({ Encrypter: MockAge, Decrypter: MockAge }) }),
    webCryptoWrapper: async () => {
      const key = await subtle.generateKey({ name: 'AES-GCM', length: 256 }, false, ['encrypt', 'decrypt'])
      return webCryptoWrapper({ subtle, key, name: 'test' })
    },
  }

  it.each(Object.keys(wrappers))('leaves no copy of the key that it wraps and unwraps: %s', async (name) => {
    const [key, wrapper] = [newKey(), await wrappers[name]!()]
    const { result, copiesOf } = await watchBuffers(async () => await wrapper.unwrap(await wrapper.wrap(key)))
    expect(result).toEqual(key)
    expect(copiesOf(key, result!)).toEqual([])
  })

  it('leaves no copy of the key, of the seed or of the derived key: kmsWrapper', requires('POSIX'), async () => {
    const plugIn = await startPlugIn()
    onTestFinished(plugIn.close)
    const [key, random] = [newKey(), seededRandom(1)]
    const drawn = vi.spyOn(random, 'bytes')
    const wrapper = kmsWrapper({ socketPath: plugIn.socketPath, random })
    const run = await watchBuffers(async () => await wrapper.unwrap(await wrapper.wrap(key)))
    expect(run.copiesOf(key, run.result!)).toEqual([])
    expect(isWiped(drawn.mock.results[0]!.value as Uint8Array)).toBe(true)
    expect(run.copiesOf(random.draws[0]!)).toEqual([])
    expect(
      run
        .buffersOf('labelled-hash.ts')
        .filter(({ length }) => length === 32)
        .map(isWiped),
    ).toEqual([true, true])
  })

  it('wipes the result of scrypt: passphraseWrapper', async () => {
    using hkdf = vi.spyOn(suite, 'hkdf')
    await quickPassphrase().wrap(newKey())
    expect(hkdf.mock.calls.map(([stretched]) => isWiped(stretched))).toEqual([true])
  })

  it('keeps neither an unlock key nor the key of an earlier salt after forget', async () => {
    const [next, former] = [newKey(), newKey()]
    const wrapped = await derivedKeyWrapper(former, systemRandom).wrap(newKey())
    const salt = wrapped.subarray(SALTED_MARK.length, SALTED_MARK.length + WRAPPER_SALT_BYTES)
    const texts = [next, former].map(encodeUnlockKey)
    const { copiesOf } = await watchBuffers(async () => {
      const keys = createUnlockKeys(texts)
      expect(await keys.opener.unwrap(wrapped)).not.toBeNull()
      keys.forget()
    })
    expect([next, former, keyOfSalt(former, salt, hash512)].flatMap((key) => copiesOf(key))).toEqual([])
  })
})

it('the derivation of a key leaves no copy of its input or its result', async () => {
  const input = newKey()
  const digests: Uint8Array[] = []
  const hash = (data: Uint8Array): Uint8Array => digests[digests.push(hash512(data)) - 1]!
  for (const derive of [() => keyOfSalt(input, newKey(), hash), () => labelledHash('label', [input], 32)]) {
    const { result, copiesOf } = await watchBuffers(derive)
    expect([...copiesOf(input), ...copiesOf(result)]).toEqual([])
  }
  expect(digests.map(isWiped)).toEqual([true])
})

it('the shares of an unlock key stay in no buffer after they are made, described and combined', async () => {
  const [key, random] = [newKey(), seededRandom(2)]
  const drawn = vi.spyOn(random, 'bytes')
  const { result, copiesOf } = await watchBuffers(() => {
    const shares = splitUnlockKey(key, { k: 2, n: 3, random })
    return { shares, combined: combineShares(shares) }
  })
  expect(result.combined).toEqual(key)
  expect(result.shares.flatMap((share) => copiesOf(parseShare(share, 1).point.y))).toEqual([])
  expect(copiesOf(key, result.combined)).toEqual([])
  expect(isWiped(drawn.mock.results[0]!.value as Uint8Array)).toBe(true)
})

describe('the keys of a log and of a backup', () => {
  /** Records the plain keys that pass through a wrapper, and a copy of each. */
  function recordingWrapper() {
    const inner = unlockKeyWrapper(newKey(), systemRandom)
    const [passed, values]: [Uint8Array[], Uint8Array[]] = [[], []]
    const record = <Key extends Uint8Array | null>(key: Key): Key => {
      if (key !== null) passed.push(key)
      if (key !== null) values.push(key.slice(-32))
      return key
    }
    const wrapper: KeyWrapper = {
      id: inner.id,
      wrap: (key) => inner.wrap(record(key)),
      unwrap: async (wrapped) => record(await inner.unwrap(wrapped)),
    }
    return { wrapper: ownWrapper(wrapper), passed, values }
  }

  it('stay in no buffer after a rotation, a refused open and the close', async () => {
    const [disk, { wrapper, passed, values }] = [crashDisk(), recordingWrapper()]
    const snapshot = async () => await Promise.resolve({ index: 1n, term: 1n, data: utf8('state') })
    const { result: fileKeys, copiesOf } = await watchBuffers(
      async () =>
        await cipherKeysOf(suite, async () => {
          const log = await createOn(disk, { wrapper, suite, random: systemRandom })
          await log.append([utf8('a')])
          await log.rotateDek({ snapshot })
          await log.rewrap(wrapper)
          await log.close()
          await expect(openOn(disk, { wrapper, logId: 'other' })).rejects.toThrowCode('LOG_FOREIGN')
        }),
    )
    expect(new Set([...passed, ...fileKeys].map(isWiped))).toEqual(new Set([true]))
    expect(values.flatMap((key) => copiesOf(key))).toEqual([])
  })

  it('are wiped after a backup is made and verified', async () => {
    const { wrapper, passed } = recordingWrapper()
    const derived = await cipherKeysOf(suite, async () => {
      const { bytes } = await backupOf(memoryLog(), backupOptions({ wrapper }))
      await verifyBackup(inPieces(bytes), { suite, wrapper })
    })
    expect([...passed, ...derived].map(isWiped)).toEqual([true, true, true, true])
  })
})

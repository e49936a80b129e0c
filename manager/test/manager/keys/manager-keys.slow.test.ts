import { join } from 'node:path'
import { type KeyFileContent, openKeyFile } from 'leastwise/identity/node/parts'
import { unlockKeyWrapper } from 'leastwise/raftlog'
import { describe, expect, it, vi } from 'vitest'
import { clearWrapper, type KeyFile } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import type { KeyWrapper } from '../../../../packages/identity/src/ports.ts'
import { seededRandom } from '../../../../test/support/seeded-random.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { testCluster } from '../../../../test/support/test-authority.ts'
import {
  createManagerKeys,
  decryptKeyFileEntries,
  type ManagerIdentity,
  type ManagerKeys,
} from '../../../packages/manager/src/keys/manager-keys.ts'

const cluster = await testCluster()
const identities: readonly ManagerIdentity[] = await Promise.all(
  [1, 2, 3].map(async () => {
    const { privateKey, certificateChain, trustBundle } = await cluster.issue({ role: 'manager' })
    return { privateKey, certificateChain, trustBundle }
  }),
)
const [first, second, third] = identities as readonly [ManagerIdentity, ManagerIdentity, ManagerIdentity]
const locked = unlockKeyWrapper(new Uint8Array(32).fill(7), seededRandom(1))
const RING = new Uint8Array([1, 2, 3])

async function open(): Promise<{
  readonly keys: ManagerKeys
  readonly file: KeyFile
  readonly stored: (wrapper: KeyWrapper) => Promise<KeyFileContent | null>
}> {
  const path = join(tempDir(), 'node.key')
  const file = { ...(await openKeyFile(path)) }
  const content = { ...first, companion: {} }
  await file.save(content, clearWrapper)
  return {
    keys: createManagerKeys({ file, wrapper: clearWrapper, content }),
    file,
    stored: async (wrapper) => await (await openKeyFile(path)).load(wrapper),
  }
}

describe("the manager's key file", () => {
  it('saving the identity keeps the stored data keys, and saving the data keys keeps the stored identity', async () => {
    const { keys, stored } = await open()
    await keys.keyStore.save(RING, clearWrapper)
    await keys.saveIdentity(second)
    expect(await keys.keyStore.load()).toEqual(RING)
    expect(await stored(clearWrapper)).toMatchObject({
      certificateChain: second.certificateChain,
      companion: { raftlog: RING },
    })
  })

  it.each([
    ['the same lock', clearWrapper],
    ['a new lock', locked],
  ])('gets its former data keys back if a failed write with %s has replaced it', async (_, wrapper) => {
    const { keys, file, stored } = await open()
    await keys.keyStore.save(RING, clearWrapper)
    const { save } = file
    const failFlush: KeyFile['save'] = async (...given) => {
      await save(...given)
      throw new Error('the flush has failed')
    }
    const spy = vi.spyOn(file, 'save').mockImplementationOnce(failFlush).mockImplementationOnce(failFlush)
    await expect(keys.keyStore.save(Uint8Array.of(4), wrapper)).rejects.toThrow('flush')
    await expect(keys.keyStore.load()).rejects.toThrow('flush')
    expect(await keys.keyStore.load()).toEqual(RING)
    expect(spy).toHaveBeenCalledTimes(3)
    expect(await stored(clearWrapper)).toMatchObject({ companion: { raftlog: RING } })
  })

  it('gives its data keys on a full disk, if the failed write has not replaced it', async () => {
    const { keys, file } = await open()
    await keys.keyStore.save(RING, clearWrapper)
    vi.spyOn(file, 'save').mockRejectedValue(new Error('no space left'))
    await expect(keys.keyStore.save(Uint8Array.of(4), clearWrapper)).rejects.toThrow('no space')
    expect(await keys.keyStore.load()).toEqual(RING)
  })

  it('turning on autolock encrypts the identity and the data keys in a single write of the key file', async () => {
    const { keys, stored } = await open()
    await keys.keyStore.save(RING, clearWrapper)
    await keys.withIdentity(second, async () => {
      await keys.keyStore.save(RING, locked)
    })
    expect(keys.locked()).toBe(true)
    await expect(stored(clearWrapper)).rejects.toThrowCode('KEY_FILE_LOCKED')
    expect(await stored(locked)).toMatchObject({ certificateChain: second.certificateChain })
    expect(keys.identity().certificateChain).toBe(second.certificateChain)
  })

  it('the key file stays encrypted with the unlock key when the identity is renewed', async () => {
    const { keys, stored } = await open()
    await keys.keyStore.save(RING, locked)
    await keys.saveIdentity(second)
    await expect(stored(clearWrapper)).rejects.toThrowCode('KEY_FILE_LOCKED')
    expect(await stored(locked)).toMatchObject({
      certificateChain: second.certificateChain,
      companion: { raftlog: RING },
    })
  })

  it('the key file can be read without an unlock key after autolock is turned off', async () => {
    const { keys, stored } = await open()
    await keys.keyStore.save(RING, locked)
    await keys.keyStore.save(RING, clearWrapper)
    expect(keys.locked()).toBe(false)
    expect(await stored(clearWrapper)).toMatchObject({ certificateChain: first.certificateChain })
  })

  it('the key file keeps the old identity if an identity change fails before anything is saved', async () => {
    const { keys, stored } = await open()
    await expect(
      keys.withIdentity(second, async () => {
        await Promise.resolve()
        throw new Error('the disk')
      }),
    ).rejects.toThrow('the disk')
    await keys.keyStore.save(RING, clearWrapper)
    expect((await stored(clearWrapper))?.certificateChain).toBe(first.certificateChain)
  })

  it('saving the data keys does not overwrite a newer identity', async () => {
    const { keys, stored } = await open()
    await keys.withIdentity(second, async () => {
      await keys.keyStore.save(RING, clearWrapper)
      await keys.saveIdentity(third)
      await keys.keyStore.save(RING, clearWrapper)
    })
    expect((await stored(clearWrapper))?.certificateChain).toBe(third.certificateChain)
  })

  it('concurrent writes run in order, and each one starts from the result of the previous write', async () => {
    const { keys, stored } = await open()
    await Promise.all([
      keys.saveIdentity(second),
      keys.keyStore.save(RING, locked),
      keys.saveIdentity(third),
      keys.keyStore.save(new Uint8Array([9]), locked),
    ])
    expect(await stored(locked)).toMatchObject({
      certificateChain: third.certificateChain,
      companion: { raftlog: new Uint8Array([9]) },
    })
  })

  it('the key file keeps its content after a failed write, and the next write succeeds', async () => {
    const { keys, stored } = await open()
    const mismatched = { ...second, privateKey: third.privateKey }
    await expect(keys.saveIdentity(mismatched)).rejects.toThrowCode('KEY_FILE_KEY_MISMATCH')
    expect(keys.identity().certificateChain).toBe(first.certificateChain)
    await keys.saveIdentity(third)
    expect((await stored(clearWrapper))?.certificateChain).toBe(third.certificateChain)
  })

  it('every write of the key file encrypts the secrets from saveSealed with the current unlock key', async () => {
    const { keys, stored } = await open()
    const secret = new TextEncoder().encode('marked secret of this manager')
    const holds = (companion: KeyFileContent['companion'] | undefined): boolean =>
      Object.values(companion ?? {}).some((bytes) => Buffer.from(bytes).includes(Buffer.from(secret)))
    await keys.saveSealed('issuer', secret)
    expect(keys.sealed('issuer')).toEqual(secret)
    expect(await decryptKeyFileEntries((await stored(clearWrapper))!, clearWrapper)).toEqual(
      new Map([['issuer', secret]]),
    )
    // The very write that locks the file also locks this.
    await keys.keyStore.save(RING, locked)
    const content = (await stored(locked))!
    expect(holds(content.companion)).toBe(false)
    expect(await decryptKeyFileEntries(content, locked)).toEqual(new Map([['issuer', secret]]))
    await expect(
      decryptKeyFileEntries(content, unlockKeyWrapper(new Uint8Array(32).fill(8), seededRandom(2))),
    ).rejects.toThrowCode('JOURNAL_UNREADABLE')
    await keys.saveIdentity(second)
    expect(keys.sealed('issuer')).toEqual(secret)
    expect(holds((await stored(locked))?.companion)).toBe(false)
    await keys.saveSealed('issuer', null)
    expect(Object.keys((await stored(locked))!.companion)).toEqual(['raftlog'])
    expect(keys.sealed('issuer')).toBeNull()
  })
})

import { openBlock } from '@leastwise/storage/block/open-block.ts'
import { IdentityError } from 'leastwise/identity'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { openWorkerInStore } from '../../../../../blocks/machine/src/identity/stored/identity-in-store.ts'
import { pendingKeyOf } from '../../../../../blocks/machine/src/identity/stored/identity-json.ts'
import { testStore } from '../../../../support/test-store.ts'
import { closedAtEnd, newCsr } from '../../support.ts'

/** Opens the storage of a worker, whose write of the key 1 then fails. `storeLate` lets that write arrive after all. */
async function afterFailedWrite() {
  const { store } = testStore()
  const failedWrites: Parameters<typeof store.append>[] = []
  let isDown = false
  const append: typeof store.append = async (...write) => {
    if (!isDown) return await store.append(...write)
    failedWrites.push(write)
    throw new Error('the database has timed out')
  }
  const options = { store: { ...store, append }, unlockKey: generateUnlockKey() }
  const file = await openBlock('identity', options, IdentityError, async (block) => {
    closedAtEnd(block.methods(async () => undefined))
    return await openWorkerInStore(block)
  })
  const csr = await newCsr()
  const storeKey = async (key: number) =>
    await file.update(() => ({ pendingKey: pendingKeyOf(Uint8Array.of(key), csr) }))

  isDown = true
  await expect(storeKey(1)).rejects.toThrowCode('STORE_FAILED')
  isDown = false
  return { file, storeKey, storeLate: async () => await store.append(...failedWrites[0]!) }
}

describe.each([
  ['is lost', false],
  ['arrives late', true],
])("if a worker's write of a key fails and %s", (_, arrivesLate) => {
  it('the worker may still replace the stored key', async () => {
    const { file, storeKey, storeLate } = await afterFailedWrite()
    if (arrivesLate) expect(await storeLate()).toBe(true)
    await storeKey(2)
    expect([...file.record().pendingKey!.privateKey]).toEqual([2])
  })

  it('the worker does not suspect another process', async () => {
    const { file, storeLate } = await afterFailedWrite()
    if (arrivesLate) expect(await storeLate()).toBe(true)
    expect(await file.takeOver?.()).toBe(false)
  })
})

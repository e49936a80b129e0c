import { readdirSync, renameSync, rmSync } from 'node:fs'
import { generateUnlockKey, memoryStore, openCa } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { moveBlocks } from 'leastwise/stores'
import { expect, it } from 'vitest'
import { tempDir } from '../../../../support/temp-dir.ts'

it('no CA is created beside secrets.state, until that file is moved aside', async () => {
  const directory = tempDir()
  const first = await openCa({ directory })
  await (await openSecrets({ directory, unlockKey: generateUnlockKey(), ca: first })).close()
  await first.close()
  rmSync(`${directory}/ca.state`)
  await expect(openCa({ directory })).rejects.toThrowCode('CLUSTER_MISSING')
  expect(readdirSync(directory)).toEqual(['secrets.state'])

  renameSync(`${directory}/secrets.state`, `${directory}/aside`)
  await using second = await openCa({ directory })
  expect(second.clusterId).not.toBe(first.clusterId)
})

const unlockKey = generateUnlockKey()

it('no CA is created in a store that has only secrets, but one can move there', async () => {
  const store = memoryStore()
  const from = { directory: tempDir() }
  const first = await openCa({ ...from, unlockKey })
  await (await openSecrets({ store, unlockKey, ca: first })).close()
  await first.close()
  await expect(openCa({ store, unlockKey })).rejects.toThrowCode('CLUSTER_MISSING')
  expect(await store.read('ca', 0)).toEqual([])

  await moveBlocks({ from, to: { store }, unlockKey, blocks: ['ca'] })
  await using moved = await openCa({ store, unlockKey })
  expect(moved.clusterId).toBe(first.clusterId)
})

it('a slow first start gets the CA that another server has created with its secrets', async () => {
  const store = memoryStore()
  let otherClusterId = ''
  const read: typeof store.read = async (name, from) => {
    if (name === 'secrets') {
      await using ca = await openCa({ store, unlockKey })
      await (await openSecrets({ store, unlockKey, ca })).close()
      otherClusterId = ca.clusterId
    }
    return await store.read(name, from)
  }
  await using slow = await openCa({ store: { ...store, read }, unlockKey })
  expect(slow.clusterId).toBe(otherClusterId)
})

it('a CA is created in a store that denies the records of other blocks', async () => {
  const store = memoryStore()
  const read: typeof store.read = async (name, from) => {
    if (name !== 'ca') throw new Error('permission denied')
    return await store.read(name, from)
  }
  await (await openCa({ store: { ...store, read }, unlockKey })).close()
  expect(await store.read('ca', 0)).not.toEqual([])
})

import { generateUnlockKey, memoryStore, openSecrets, type Store } from 'leastwise/secrets/node'
import { describe, expect, it } from 'vitest'
import { closedAtEnd } from '../../../machine/support.ts'

/** Two servers with one store. A grant of the first has timed out, and reaches the store at `arrive`. */
async function timeOutGrant() {
  const database = memoryStore()
  const faults = { isSlow: false, isReadOnly: false }
  const lateAppends: Parameters<Store['append']>[] = []
  const append: Store['append'] = async (name, index, record) => {
    if (faults.isSlow) lateAppends.push([name, index, Uint8Array.from(record)])
    if (faults.isSlow || faults.isReadOnly) throw new Error('the query has failed')
    return await database.append(name, index, record)
  }
  const ca = { clusterId: 'c', node: async () => ({}), evictions: async () => '' }
  const options = { store: { ...database, append }, unlockKey: generateUnlockKey(), ca }
  const [first, second] = [closedAtEnd(await openSecrets(options)), closedAtEnd(await openSecrets(options))]
  await first.put('card', '4242')
  faults.isSlow = true
  await expect(first.grant({ taskId: 'bill', nodeId: 'n', files: { card: 'card' } })).rejects.toThrowCode(
    'STORE_FAILED',
  )
  faults.isSlow = false
  return { second, faults, arrive: async () => await database.append(...lateAppends[0]!) }
}

describe('a grant that has timed out at another server', () => {
  it('cannot arrive after a release', async () => {
    const { second, arrive } = await timeOutGrant()
    await second.release('bill')
    expect(await arrive()).toBe(false)
    expect(await second.grants()).toEqual([])
  })

  it('can still arrive if the release cannot write, and so that release fails', async () => {
    const { second, faults, arrive } = await timeOutGrant()
    faults.isReadOnly = true
    await expect(second.release('bill')).rejects.toThrowCode('STORE_FAILED')
    faults.isReadOnly = false
    expect(await arrive()).toBe(true)
    await second.release('bill')
    expect(await second.grants()).toEqual([])
  })
})

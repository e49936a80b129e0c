import { generateUnlockKey, memoryStore, openCa } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { describe, expect, it } from 'vitest'
import { closedAtEnd, wrong } from '../../../machine/support.ts'

async function openTwoReplicas() {
  const storage = { store: memoryStore(), unlockKey: generateUnlockKey() }
  const ca = closedAtEnd(await openCa(storage))
  const open = async () => closedAtEnd(await openSecrets({ ...storage, ca }))
  return [await open(), await open()] as const
}

describe('secrets.put with ifVersion', () => {
  it('lets one of two replicas create a secret, and one replace it', async () => {
    const replicas = await openTwoReplicas()
    let ifVersion = 0
    for (const round of ['create', 'replace']) {
      const values = [round, `${round} too`]
      const puts = replicas.map(async (secrets, index) => await secrets.put('db', values[index]!, { ifVersion }))
      const results = await Promise.allSettled(puts)
      const winner = results.findIndex(({ status }) => status === 'fulfilled')
      expect(results[1 - winner]).toMatchObject({ reason: { code: 'SECRET_VERSION_STALE' } })
      const [secret] = await replicas[1 - winner]!.list()
      expect(secret?.sizeBytes).toBe(values[winner]!.length)
      ifVersion = secret!.version
    }
  })

  it('gives a removed secret the version 0, and refuses a lost version', async () => {
    const [secrets] = await openTwoReplicas()
    await secrets.put('db', 'value', { ifVersion: 0 })
    await secrets.remove('db')
    await expect(secrets.put('db', 'value', { ifVersion: 1 })).rejects.toThrowCode('SECRET_VERSION_STALE')
    for (const ifVersion of [undefined, null, '0', Number.NaN, 0.5])
      await expect(secrets.put('db', 'value', { ifVersion: wrong(ifVersion) })).rejects.toThrow(TypeError)
    await secrets.put('db', 'value', { ifVersion: 0 })
    expect(await secrets.list()).toMatchObject([{ version: 1 }])
  })
})

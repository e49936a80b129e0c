import { checkStore, openCa } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { newCsr, newGrant } from '../../blocks/machine/support.ts'
import { describePgNative } from '../support/pg-native.ts'

describePgNative('postgresStore with pg-native', (createStore) => {
  const createOptions = async () => ({ store: await createStore(), unlockKey: generateUnlockKey() })

  it('passes checkStore', async () => {
    await expect(checkStore((await createOptions()).store)).resolves.toBeUndefined()
  })

  it('keeps an eviction, and the secrets beside a removed one', async () => {
    const options = await createOptions()
    const grant = newGrant()
    await using ca = await openCa(options)
    await using secrets = await openSecrets({ ...options, ca })
    await ca.evict(grant.nodeId)
    for (const name of ['kept', 'removed']) await secrets.put(name, 'heron')
    await secrets.remove('removed')

    await using nextCa = await openCa(options)
    await using nextSecrets = await openSecrets({ ...options, ca: nextCa })
    await expect(nextCa.sign(await newCsr(), grant)).rejects.toThrowCode('NODE_EVICTED')
    expect(await nextSecrets.list()).toMatchObject([{ name: 'kept' }])
  })
})

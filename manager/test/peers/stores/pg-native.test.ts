import { createUnlockKey, openManager } from 'leastwise'
import { expect, it } from 'vitest'
import { describePgNative } from '../../../../test/peers/support/pg-native.ts'

describePgNative('postgresStore with pg-native', (createStore) => {
  it('keeps the state of a manager', async () => {
    const options = { store: await createStore(), unlockKey: createUnlockKey(), listen: '127.0.0.1:0' }
    await using manager = await openManager(options)
    await manager.secrets.create({ name: 'kept', value: 'heron' })
    await using replica = await openManager(options)
    expect(replica.secrets.list()).toMatchObject([{ name: 'kept' }])
  })
})

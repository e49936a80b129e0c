import { setTimeout as pause } from 'node:timers/promises'
import { mongoStore } from 'leastwise/identity/node'
import { expect, it } from 'vitest'
import { until } from '../../support/until.ts'
import { startReplicaSet } from '../support/mongo-replica-set.ts'
import { describePeer, needs } from '../support/needs.ts'
import { useProject } from '../support/store-project.ts'

describePeer('mongoStore on a replica set', needs('mongod'), () => {
  const { load } = useProject(['mongodb@8.0.0'])

  it('shows an acknowledged record at a new primary that has not committed a write yet', async () => {
    const { members, primary } = await startReplicaSet(load)
    const former = await primary()
    const [next, third] = members.filter((member) => member !== former)
    const set = async (member: typeof next, configureFailPoint: string, mode: string) =>
      await member!.run({ configureFailPoint, mode })
    const store = mongoStore(former.db)
    await store.append('ca', 0, Buffer.from('join'))
    await former.db.command({ insert: 'other', documents: [{}], writeConcern: { w: 3 } })
    // The next primary gets the eviction, but its view for majority reads stays behind.
    await set(next, 'disableSnapshotting', 'alwaysOn')
    await store.append('ca', 1, Buffer.from('eviction'))
    await former.db.command({ insert: 'other', documents: [{}], writeConcern: { w: 3 } })
    await third!.run({ replSetFreeze: 120 })
    await until('an election', async () => await next!.run({ replSetStepUp: 1 }).catch(() => null))
    await until('the new primary', async () => (await primary()) === next)

    const reading = mongoStore(next!.db).read('ca', 0)
    await Promise.race([reading, pause(2000)])
    await set(next, 'disableSnapshotting', 'off')
    await next!.db.command({ insert: 'other', documents: [{}] })
    expect((await reading).map(({ index }) => index)).toEqual([0, 1])
  })
})

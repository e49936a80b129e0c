import { expect, it } from 'vitest'
import { text, utf8 } from '../../../test/blocks/log/support/log-support.ts'
import { testCluster } from './etcd-support.ts'

const snapshot = (index: bigint) => ({ index, term: 1n, data: utf8('state') })

it.each(['open', 'become'])('reads a new data key after the host has wiped the box key of %s', async (call) => {
  const cluster = testCluster()
  await using first = await cluster.create('m1')
  await using second = await cluster.open('m1')
  const { member } = cluster.parts('m2')
  await first.membership.admit({ id: 'm2', publicKey: member.key.publicKey })
  const pending = call === 'open' ? cluster.open('m2') : second.membership.become(member).then(() => second)
  member.key.secretKey.fill(0)
  await using log = await pending
  await first.rotateDek({ snapshot })
  await log.refresh()
  expect(log.membership.pin).toEqual(first.membership.pin)
})

it('checks the remembered head as it was at the call of refresh', async () => {
  await using log = await testCluster().create()
  await using longer = await testCluster().create()
  await longer.append([utf8('entry')], { term: 1n })
  const remembered = { ...longer.head }
  const refreshing = log.refresh({ remembered })
  Object.assign(remembered, log.head)
  await expect(refreshing).rejects.toThrowCode('LOG_ROLLED_BACK')
})

it('stores the snapshot of a rotation as the host has returned it', async () => {
  await using log = await testCluster().create()
  await log.append([utf8('entry')], { term: 1n })
  await log.rotateDek({
    snapshot: (index) => {
      const made = snapshot(index)
      queueMicrotask(() => made.data.fill(0))
      return made
    },
  })
  expect(text((await log.loadSnapshot())!.data)).toBe('state')
})

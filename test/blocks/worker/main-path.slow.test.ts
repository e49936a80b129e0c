import { existsSync, statfsSync } from 'node:fs'
import { memoryStore, openIdentity } from 'leastwise/identity/node'
import { openSecrets, placeSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { requires } from '../../support/probes.ts'
import { until } from '../../support/until.ts'
import { closedAtEnd, listen } from '../machine/support.ts'
import { addNode, fileOf, openCluster, readAnswer, startReceiver } from './support.ts'

const TMPFS_MAGIC = 0x0102_1994

it('openSecrets gives a node the values of its own tasks after a restart, until their release', async () => {
  const { ca, secrets: first, open } = await openCluster()
  const [node, other] = [await addNode(ca, 'pay'), await addNode(ca)]
  await first.put('card', 'otter', { zones: ['pay'] })
  await first.grant({ taskId: 'bill', nodeId: node.nodeId, files: { key: 'card' } })
  await first.close()
  const { secrets } = await open()
  expect(readAnswer(await secrets.assignments(node), node).tasks).toEqual({ bill: { key: 'otter' } })
  expect(readAnswer(await secrets.assignments(other), other).values).toBe(0)
  await expect(secrets.remove('card')).rejects.toThrowCode('SECRET_IN_USE')
  await secrets.release('bill')
  expect(readAnswer(await secrets.assignments(node), node).values).toBe(0)
  await secrets.remove('card')
  expect(await secrets.list()).toEqual([])
})

it("openSecrets withholds a whole task that has one secret of its node's zone and one of another zone", async () => {
  let zone = 'pay'
  const ca = { clusterId: 'c', node: async () => ({ zone }), evictions: async () => '' }
  await using secrets = await openSecrets({ store: memoryStore(), unlockKey: generateUnlockKey(), ca })
  const node = { nodeId: 'n', clusterId: 'c' }
  await secrets.put('card', 'otter', { zones: ['pay'] })
  await secrets.put('mail', 'heron', { zones: ['pay', 'web'] })
  const files = { card: 'card', mail: 'mail' }
  await secrets.grant({ taskId: 'both', nodeId: 'n', files })
  await secrets.grant({ taskId: 'one', nodeId: 'n', files: { mail: 'mail' } })
  // The host has given the id to a node of another zone.
  zone = 'web'
  const { tasks, values } = readAnswer(await secrets.assignments(node), node)
  expect([tasks, values]).toEqual([{ one: { mail: 'heron' } }, 1])
  const refused = secrets.grant({ taskId: 'later', nodeId: 'n', files })
  await expect(refused).rejects.toThrowCode('SECRET_WRONG_ZONE')
  await expect(refused).rejects.toThrow('the file "card"')
})

it(
  'receiveSecrets gets tasks over mTLS, releases a finished one, follows a new value, and wipes at the eviction',
  requires('tmpfs'),
  async () => {
    const { ca, secrets } = await openCluster()
    const tokens = closedAtEnd(await openJoinTokens({ store: memoryStore(), trustBundle: ca.trustBundle }))
    const me = closedAtEnd(await openIdentity({ store: memoryStore(), ca }))
    const url = await listen(me.serveHttps({ tokens, secrets }))
    const { token } = await tokens.create({ role: 'worker' })
    const identity = closedAtEnd(await openIdentity({ store: memoryStore(), url, token }))
    const { started, errors, ended } = startReceiver({
      identity,
      run: async ({ taskId }) => taskId === 'job' || (await new Promise(() => undefined)),
    })
    await secrets.put('db', 'one')
    const grant = async (taskId: string) =>
      await secrets.grant({ taskId, nodeId: identity.nodeId, files: { db: 'db' } })
    await grant('job')
    await until('the release', async () => (await secrets.list())[0]?.users.length === 0)
    expect(existsSync((await started(0)).directory)).toBe(false)

    await grant('service')
    const service = await started(1)
    await using files = await placeSecrets({})
    expect([fileOf(service, 'db'), statfsSync(service.directory).type]).toEqual(['one', TMPFS_MAGIC])
    expect(service.swappable).toBe(files.swappable)
    await secrets.put('db', 'two')
    await until('the new value', () => fileOf(service, 'db') === 'two')
    expect(errors).toEqual([])
    await ca.evict(identity.nodeId)
    expect([await ended, service.signal.aborted, existsSync(service.directory)]).toEqual(['evicted', true, false])
  },
)

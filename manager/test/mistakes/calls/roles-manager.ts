import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { createServer } from 'node:https'
import { join } from 'node:path'
import * as cluster from 'leastwise'
import { etcdLog } from 'leastwise/etcd'
import { createNodeKey, exportPrivateKey, memoryStore } from 'leastwise/identity/node/parts'
import { selfSignedRoot } from 'leastwise/identity/parts'
import * as operator from 'leastwise/operator'
import * as roots from 'leastwise/root'
import { createTestbed } from 'leastwise/testing'
import { expect, onTestFinished } from 'vitest'
import { secureContextOptions } from '../../../../blocks/mtls/src/tls/options/tls-options.ts'
import { entry } from '../../../../test/mistakes/support/catalogue.ts'
import { ports, manager as serving, signal, worker } from '../../../../test/mistakes/support/cluster.ts'
import { SECRET } from '../../../../test/mistakes/support/entry.ts'
import * as network from '../../../../test/mistakes/support/network.ts'
import { port } from '../../../../test/mistakes/support/values.ts'
import { raw } from '../../../../test/mistakes/support/watch.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'

const CLUSTER = { ...cluster, ...operator, ...roots, etcdLog }
const listen = '127.0.0.1:0'
const value = Buffer.from(SECRET)

entry(
  'a manager and its operators',
  async ({ watch, together, runsAs, fails, canary }) => {
    const [sdk, directory, unlockKey] = [watch(CLUSTER), tempDir(), cluster.createUnlockKey()]
    await using manager = await sdk.openManager({
      ...{ directory, listen, unlockKey, trustDomain: 'shop.test', issuer: 'https://shop.test' },
      onEvent: (event) => {
        if (event.event === 'changed' && 'name' in event.by) runsAs(event.by.name)
      },
    })
    await together(
      async (name) => await manager.as({ name }).secrets.create({ name, value, zone: ['web'], labels: { name } }),
    )
    await fails(() => manager.secrets.create({ name: 'alice', value }))
    await manager.secrets.grant('alice', { zone: 'web' })
    await manager.secrets.rotate('bob', { value: Buffer.from(`${SECRET} 2`), change: async () => undefined })
    await manager.tokens.create({ role: 'worker', labels: { team: 'shop' } })
    await manager.services.apply({ name: 'api', zone: 'web', spec: { queues: ['mail'] }, secrets: { db: 'alice' } })
    await manager.services.apply({ name: 'jobs', zone: 'web', spec: {}, identity: { jwt: { token: 'vault' } } })
    await fails(() => manager.tasks.create({ spec: { queues: ['mail'] } }, { readyWithinMs: 20 }))
    for (const _ of [1, 2]) {
      for (const { list } of [manager.secrets, manager.tokens, manager.services, manager.nodes]) list()
      manager.secrets.inspect('alice')
      manager.services.inspect('api')
      manager.audit()
    }

    await using client = await sdk.connectManager({ directory })
    await client.secrets.update('carol', value)
    const events = client.events({ signal })
    await events.next()
    await events.return()
    await sdk.callManager(directory, { path: 'status' })
    await sdk.listFromManager(directory, { list: 'secret/ls', filters: ['name=alice'] })

    const { file } = await manager.backup(join(tempDir(), 'backup'))
    await sdk.restoreManager({ file, directory: tempDir(), unlockKey: Buffer.from(unlockKey) })
    const key = createNodeKey()
    const { pem } = await selfSignedRoot(key, { ...ports, commonName: 'next' })
    await manager.root.rotate({ certificates: pem, privateKey: canary(exportPrivateKey(key)) })
  },
  { logged: { 'openManager.tokens.create result, openManager.secrets.rotate 1.change 0.next': 'asked' } },
)

entry(
  "a manager's own state on a store",
  async ({ watch, together, runsAs }) => {
    const decide = (_: unknown, { user }: { user: string; reply?: unknown }) => {
      runsAs(user)
      return [user]
    }
    const users = port({ initial: '', decide, evolve: (all: string, user: string) => all + user })
    await using manager = await watch(CLUSTER).openManager({
      store: memoryStore(),
      listen,
      unlockKey: cluster.createUnlockKey(),
      state: { users },
    })
    await together(async (user) => await raw(manager).commit('users', { user }))
    await together(async (user) => await manager.commit('users', { user, reply: new URL('https://shop.test') }))
    return manager.state('users')
  },
  { reused: { 'openManager.commit 1': 'compared' } },
)

entry("readers of a manager's events that change them", async () => {
  const clear = (event: unknown): unknown => (event as { targets?: unknown[] }).targets?.splice(0)
  subscribe('leastwise:manager', clear)
  onTestFinished(() => void unsubscribe('leastwise:manager', clear))
  const manager = await cluster.openManager({ directory: tempDir(), listen, onEvent: clear })
  await manager.tokens.create({ role: 'worker' })
  await manager.close()
  for (const _ of [1, 2]) {
    const targets: unknown[] = []
    for await (const event of manager.events()) targets.push(clear(event))
    expect(targets).toContainEqual([expect.objectContaining({ kind: 'token' })])
  }
})

entry('a remote manager whose list has two pages', async ({ watch }) => {
  const pages = ['second', null].map((next) => JSON.stringify({ answer: { items: [], next } }))
  const server = createServer(secureContextOptions(serving.tls), (_, response) => response.end(pages.shift() ?? '{}'))
  const target = {
    address: { host: '127.0.0.1', port: await network.listen(server) },
    identity: { ...worker.tls, managers: port({}) },
  }
  await watch(CLUSTER).listFromManager(target, { list: 'secret/ls', filters: ['name=db'] })
  await watch(CLUSTER).callManager(target, { path: 'status' })
})

entry('a journal from the main entry point', async ({ watch }) => {
  const storage = { store: memoryStore(), unlockKey: [cluster.createUnlockKey()] }
  await using journal = await watch(CLUSTER).openJournal({ ...storage, initial: 0, evolve: (sum) => sum + 1 })
  return journal.state
})

entry('a testbed', async ({ watch }) => {
  await using testbed = watch(createTestbed, 'createTestbed')()
  const manager = await testbed.openManager({ directory: 'manager', listen, origin: ['https://shop.test'] })
  const { token } = await raw(manager).tokens.create({ role: 'worker', uses: 2 })
  for (const call of ['openAgent', 'openNode'] as const)
    await testbed[call]({ directory: call, managers: [manager.address], token, origin: ['https://shop.test'] })
})

entry('the places of a root and of a log', async ({ watch, fails }) => {
  const sdk = watch(CLUSTER)
  const hsm = sdk.hsmRoot({ library: join(tempDir(), 'missing.so'), token: 'one', key: 'root', pin: SECRET })
  await fails(() => hsm.kind === 'signer' && hsm.open())
  sdk.externalRoot({ urls: ['https://127.0.0.1/api/v1/cfssl/sign'], client: worker.tls })
  // The client connects only at its first call.
  await raw(
    sdk.etcdLog({
      endpoints: ['https://127.0.0.1:1'],
      tls: { ...worker.tls, privateKey: exportPrivateKey(worker.key, 'pem') },
    }),
  )
    .connect()
    .close()
})

entry('a program with secrets', async ({ watch }) => {
  const options = { env: { CODE: '7' }, [cluster.dangerouslyWriteSecretsToDisk]: true } as const
  expect(await watch(CLUSTER).runWithSecrets({ db: value }, ['/bin/sh', '-c', 'exit $CODE'], options)).toMatchObject({
    code: 7,
  })
})

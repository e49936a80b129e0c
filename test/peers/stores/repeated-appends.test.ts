// These clients send an append again if its answer is lost. If another writer has trimmed the record meanwhile, the
// database refuses the second copy. A journal must then find its own record in the snapshot, or it counts twice.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { mysqlStore, postgresStore, type ReadyStore, redisStore, type SqlHandle } from 'leastwise/identity/node'
import { generateUnlockKey, openJournal } from 'leastwise/raftlog/node'
import { expect, it, onTestFinished, vi } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { freePort } from '../support/free-port.ts'
import { type LossyRelay, startLossyRelay } from '../support/lossy-relay.ts'
import { startMariadb } from '../support/mariadb.ts'
import { describePeer, needs, program } from '../support/needs.ts'
import { startPostgres } from '../support/postgres.ts'
import { useProject } from '../support/store-project.ts'
import { startServer } from '../support/store-servers.ts'

type RedisClient = Parameters<typeof redisStore>[0] &
  NodeJS.EventEmitter & {
    readonly call: (...words: readonly (number | string)[]) => Promise<unknown>
    readonly connect: () => Promise<unknown>
    readonly disconnect: () => void
    readonly destroy: () => Promise<void>
  }
type Sequelize = SqlHandle & { readonly close: () => Promise<void> }

const HOST = '127.0.0.1'
/** SQL drivers may send a statement apart from its values. So the name of the records marks an append. */
const NAME = 'kingfisher'
const ignore = (): void => undefined
const portOf = (url: string): number => Number(new URL(url).port)

const { load } = useProject(['pg@8.23.1', 'mysql2@3.27.0', 'sequelize@6.37.8', 'redis@6.4.0', 'ioredis@6.2.0'])

/** `store` reaches the database through the relay, and `other` directly. */
async function expectStoredOnce(store: ReadyStore, other: ReadyStore, relay: LossyRelay): Promise<void> {
  const evolve = (sum: number, { amount }: { readonly amount: number }): number => sum + amount
  const options = { name: NAME, unlockKey: generateUnlockKey(), initial: 0, evolve }
  const append = vi.fn(store.append)
  await using one = await openJournal({ ...options, store: { ...store, append, pollMs: 60_000 } })
  await using two = await openJournal({ ...options, store: other })
  let cut = ignore
  append.mockImplementationOnce(async (...given) => {
    cut = relay.loseAnswerTo(NAME)
    return await store.append(...given)
  })
  const appending = one.append({ amount: 100 })
  await until('the first copy', async () => await two.sync().then(() => two.state === 100))
  // `lock` writes a snapshot, and trims the records before it.
  await two.lock({ unlockKey: options.unlockKey })
  cut()
  await appending
  expect(append.mock.settledResults.at(-1)).toEqual({ type: 'fulfilled', value: false })
  await two.sync()
  expect([one.state, two.state]).toEqual([100, 100])
}

describePeer('redisStore stores a repeated append once', needs('redis-server'), () => {
  function openIoredis(port: number): RedisClient {
    const client = new (load('ioredis') as new (port: number, host: string) => RedisClient)(port, HOST)
    onTestFinished(() => client.disconnect())
    return client.on('error', ignore)
  }
  async function startRedis(...flags: readonly string[]) {
    const server = await startServer('redis-server', ...flags)
    onTestFinished(server.close)
    return { direct: openIoredis(portOf(server.url)), relay: await startLossyRelay(portOf(server.url)) }
  }
  async function startSentinel(primaryPort: number): Promise<number> {
    const [cwd, port] = [tempDir(), await freePort()]
    writeFileSync(join(cwd, 'conf'), `bind ${HOST}\nport ${port}\nsentinel monitor shop ${HOST} ${primaryPort} 1\n`)
    const sentinel = spawn(program('redis-server'), ['conf', '--sentinel'], { cwd, stdio: 'ignore' })
    const exited = once(sentinel, 'exit')
    onTestFinished(async () => {
      sentinel.kill('SIGKILL')
      await exited
    })
    const client = openIoredis(port)
    const describePrimary = async () => String(await client.call('sentinel', 'master', 'shop').catch(ignore))
    await until('the sentinel', async () => (await describePrimary()).includes('flags,master,'))
    return port
  }

  it('through ioredis', async () => {
    const { direct, relay } = await startRedis()
    await expectStoredOnce(redisStore(openIoredis(relay.port)), redisStore(direct), relay)
  })

  it('through createSentinel of redis', async () => {
    const { direct, relay } = await startRedis()
    const { createSentinel } = load('redis') as { readonly createSentinel: (options: object) => RedisClient }
    const sentinelRootNodes = [{ host: HOST, port: await startSentinel(relay.port) }]
    const client = createSentinel({ name: 'shop', sentinelRootNodes }).on('error', ignore)
    await client.connect()
    onTestFinished(async () => await client.destroy())
    await expectStoredOnce(redisStore(client), redisStore(direct), relay)
  })

  it('through ioredis.Cluster', async () => {
    const flags = ['--cluster-enabled', 'yes', '--cluster-announce-ip', HOST, '--cluster-port', `${await freePort()}`]
    const { direct, relay } = await startRedis(...flags)
    await direct.call('config', 'set', 'cluster-announce-port', relay.port)
    await direct.call('cluster', 'addslotsrange', 0, 16_383)
    await until('the cluster', async () => String(await direct.call('cluster', 'info')).includes('state:ok'))
    const { Cluster } = load('ioredis') as { readonly Cluster: new (nodes: readonly object[]) => RedisClient }
    const client = new Cluster([{ host: HOST, port: relay.port }]).on('error', ignore)
    onTestFinished(() => client.disconnect())
    await expectStoredOnce(redisStore(client), redisStore(direct), relay)
  })
})

async function expectStoredOnceOfSequelize(toStore: typeof postgresStore, url: string): Promise<void> {
  const open = (port: number): ReadyStore => {
    const { Sequelize } = load('sequelize') as { readonly Sequelize: new (url: string, options: object) => Sequelize }
    const sequelize = new Sequelize(Object.assign(new URL(url), { port }).href, { retry: { max: 5 } })
    onTestFinished(async () => await sequelize.close())
    return toStore(sequelize)
  }
  const relay = await startLossyRelay(portOf(url))
  await expectStoredOnce(open(relay.port), open(portOf(url)), relay)
}

describePeer('postgresStore stores a repeated append once', needs('initdb', 'pgbouncer'), () => {
  it('through Sequelize with retries', async () => {
    const postgres = await startPostgres()
    onTestFinished(postgres.close)
    await expectStoredOnceOfSequelize(postgresStore, (await postgres.createDatabase()).url)
  })
})

describePeer('mysqlStore stores a repeated append once', needs('mariadbd'), () => {
  it('through Sequelize with retries', async () => {
    const mariadb = await startMariadb()
    onTestFinished(mariadb.close)
    await expectStoredOnceOfSequelize(mysqlStore, await mariadb.createDatabase())
  })
})

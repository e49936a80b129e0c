import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { memoryStore, openIdentity, type Store } from 'leastwise/identity/node'
import { receiveSecrets } from 'leastwise/secrets/node'
import {
  type MongoHandle,
  mongoStore,
  mysqlStore,
  postgresStore,
  type RedisHandle,
  redisStore,
  sqliteStore,
} from 'leastwise/stores'
import { createPool } from 'mysql2/promise'
import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { closedAtEnd } from '../../blocks/machine/support.ts'
import {
  contentAt,
  move,
  NEW,
  openServer,
  populate,
  type Storage,
  unlockKey,
} from '../../blocks/storage/move/support.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { startMariadb } from '../support/mariadb.ts'
import { describePeer, needs } from '../support/needs.ts'
import { startPostgres } from '../support/postgres.ts'
import { useProject } from '../support/store-project.ts'
import { startServer } from '../support/store-servers.ts'

async function serve(storage: Storage, own: Storage, port = 0) {
  const blocks = await openServer(storage)
  const me = await openIdentity({ ...own, unlockKey, ca: blocks.ca })
  const server = me.serveHttps({ tokens: blocks.tokens, secrets: blocks.secrets }).listen(port, '127.0.0.1')
  await once(server, 'listening')
  const close = async (): Promise<void> => {
    await new Promise((resolve) => server.close(resolve))
    await me.close()
    await blocks.close()
  }
  const bound = (server.address() as AddressInfo).port
  const admit = async (token: string) =>
    closedAtEnd(await openIdentity({ store: memoryStore(), url: `https://127.0.0.1:${bound}`, token }))
  const invite = async (): Promise<string> => (await blocks.tokens.create({ role: 'worker' })).token
  return closedAtEnd({ ...blocks, me, close, admit, invite, port: bound })
}

/** Joins a worker, and grants it a task that runs until it is stopped. */
async function startWorker(server: Awaited<ReturnType<typeof serve>>, taskId: string) {
  const token = await server.invite()
  const [identity, stop] = [await server.admit(token), new AbortController()]
  const runs: { readonly directory: string; readonly signal: AbortSignal }[] = []
  const run = async (task: (typeof runs)[number]): Promise<void> => {
    runs.push(task)
    await once(task.signal, 'abort')
  }
  const ended = receiveSecrets({ identity, run, signal: stop.signal, onError: () => undefined })
  onTestFinished(async () => {
    stop.abort()
    await ended
  })
  await server.secrets.grant({ taskId, nodeId: identity.nodeId, files: { key: 'card' } })
  const { directory } = await until('the start of the task', () => runs[0] ?? null)
  return { identity, token, ended, runs, value: () => readFileSync(join(directory, 'key'), 'utf8') }
}

/** The value is large enough for several parts. */
async function expectMovesInAndOut(store: Store): Promise<void> {
  const [first, last] = [NEW.directory(), NEW.directory()]
  const content = await populate(first, 'keystore', 'k'.repeat(400_000))
  await move(first, { store })
  expect(await contentAt({ store })).toBe(content)
  const changed = await populate({ store }, 'later')
  await move({ store }, last)
  await expect(contentAt({ store })).rejects.toThrowCode('STATE_MOVED')
  expect(await contentAt(last)).toBe(changed)
}

describePeer('moveBlocks with PostgreSQL', needs('initdb'), () => {
  it('takes a directory to two servers during a root rotation, and stops no task', async () => {
    const { url } = await closedAtEnd(await startPostgres()).createDatabase()
    const connect = (prefix = 'fleet.') => {
      const pool = new pg.Pool({ connectionString: url }).on('error', () => undefined)
      onTestFinished(async () => await pool.end())
      return { store: postgresStore(pool, { prefix }) }
    }
    const disk = NEW.directory()
    const before = await serve(disk, disk)
    await before.secrets.put('card', 'heron')
    const [worker, stolen, later] = [
      await startWorker(before, 'a'),
      await startWorker(before, 'b'),
      await startWorker(before, 'c'),
    ]
    await before.ca.evict(stolen.identity.nodeId)
    await stolen.ended
    // The rotation waits for a machine that is off.
    const absent = await before.admit(await before.invite())
    await absent.close()
    const unused = await before.invite()
    await before.ca.rotateRoot()
    const [{ nextRoot }, grants] = [before.ca, await before.secrets.grants()]
    await before.close()

    await move(disk, connect())
    const [first, second] = [await serve(connect(), disk, before.port), await serve(connect(), NEW.directory())]
    expect([first.me.nodeId, second.ca.nextRoot]).toEqual([before.me.nodeId, nextRoot])
    expect(second.me.nodeId).not.toBe(first.me.nodeId)
    expect(await second.secrets.grants()).toEqual(grants)
    expect(JSON.stringify(await second.ca.evictedNodes())).toContain(stolen.identity.nodeId)
    await expect(second.admit(worker.token)).rejects.toThrowCode('TOKEN_EXHAUSTED')
    await second.admit(unused)
    await second.ca.evict(later.identity.nodeId)
    expect(await later.ended).toBe('evicted')
    await expect(second.ca.finishRotation()).rejects.toThrowCode('ROTATION_INCOMPLETE')
    await second.ca.evict(absent.nodeId)
    await until('the end of the rotation', async () => {
      await second.ca.finishRotation().catch(() => undefined)
      return first.ca.trustBundle === nextRoot
    })
    await second.secrets.put('card', 'egret')
    await until('the arrival of the new value', () => worker.value() === 'egret')
    expect(worker.runs.map(({ signal }) => signal.aborted)).toEqual([false])

    await expectMovesInAndOut(connect('other.').store)
  })
})

describePeer('moveBlocks with SQLite', null, () => {
  it('takes it as a target and as a source', async () => {
    await expectMovesInAndOut(sqliteStore(join(tempDir(), 'shop.db')))
  })
})

describePeer('moveBlocks with MariaDB', needs('mariadbd'), () => {
  it('takes it as a target and as a source', async () => {
    const pool = createPool({ uri: await closedAtEnd(await startMariadb()).createDatabase() })
    onTestFinished(async () => await pool.end())
    await expectMovesInAndOut(mysqlStore(pool))
  })
})

describePeer('moveBlocks with MongoDB', needs('mongod'), () => {
  const { load } = useProject(['mongodb@8.0.0'])
  type Client = new (url: string) => { readonly db: (name: string) => MongoHandle; readonly close: () => Promise<void> }
  it('takes it as a target and as a source', async () => {
    const client = new (load('mongodb') as { MongoClient: Client }).MongoClient(
      closedAtEnd(await startServer('mongod')).url,
    )
    onTestFinished(async () => await client.close())
    await expectMovesInAndOut(mongoStore(client.db('shop')))
  })
})

describePeer('moveBlocks with Redis', needs('redis-server'), () => {
  const { load } = useProject(['ioredis@6.2.0'])
  type Client = new (url: string) => RedisHandle & { readonly disconnect: () => void }
  it('takes it as a target and as a source', async () => {
    const client = new (load('ioredis') as Client)(closedAtEnd(await startServer('redis-server')).url)
    onTestFinished(() => client.disconnect())
    await expectMovesInAndOut(redisStore(client))
  })
})

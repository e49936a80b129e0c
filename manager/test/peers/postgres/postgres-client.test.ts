import { systemRandom } from 'leastwise/raftlog/node'
import { createMemberKey, type KeyValueStore } from 'leastwise/raftlog-etcd'
import { createEtcdLog, openEtcdLog } from 'leastwise/raftlog-etcd/node'
import pg from 'pg'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { startPostgres, type TestDatabase, type TestPostgres } from '../../../../test/peers/support/postgres.ts'
import { createPostgresClient } from '../../../packages/manager/src/stores/postgres/sql/postgres-client.ts'
import { etcdClientContract } from '../../ports/etcd-client.ts'

const call = { signal: new AbortController().signal }
const put = (key: string, byte: number) => ({ kind: 'put', key, value: Uint8Array.of(byte) }) as const

function connect(target: Parameters<typeof createPostgresClient>[0]): KeyValueStore {
  const client = createPostgresClient(target)
  onTestFinished(client.close)
  return client
}

describePeer('the key-value store in PostgreSQL', needs('initdb', 'pgbouncer'), () => {
  let postgres: TestPostgres
  let database: TestDatabase
  let count = 0
  beforeAll(async () => {
    postgres = await startPostgres()
    database = await postgres.createDatabase()
  })
  afterAll(async () => {
    await postgres.close()
  })
  const underTest = (url: string) => ({ client: connect(url), prefix: `/test${(count += 1)}/` })

  etcdClientContract('PostgreSQL', () => underTest(database.url))
  etcdClientContract('PostgreSQL through PgBouncer', () => underTest(database.pooledUrl))

  it('creates its schema once when six clients start together through PgBouncer', async () => {
    const { pooledUrl } = await postgres.createDatabase()
    const write = async (_: unknown, at: number) =>
      (await connect(pooledUrl).txn({ compare: [], success: [put('a', at)] }, call)).revision
    expect((await Promise.all(Array.from({ length: 6 }, write))).sort()).toEqual([2n, 3n, 4n, 5n, 6n, 7n])
  })

  it.each(['repeatable read', 'serializable'])('orders concurrent writes under the isolation %s', async (level) => {
    const { url, pooledUrl, query } = await postgres.createDatabase()
    await query(`ALTER DATABASE ${new URL(url).pathname.slice(1)} SET default_transaction_isolation = '${level}'`)
    const clients = [connect(url), connect(url), connect(pooledUrl)]
    const writes = clients.flatMap((client) =>
      Array.from(
        { length: 10 },
        async (_, at) =>
          await client.txn({ compare: [], success: [put('a', at)] }, { signal: new AbortController().signal }),
      ),
    )
    const revisions = (await Promise.all(writes)).map(({ revision }) => Number(revision))
    expect(revisions.sort((a, b) => a - b)).toEqual(Array.from({ length: 30 }, (_, at) => at + 2))
  })

  it('uses the first schema of a search path that the program has set', async () => {
    const { url, query } = await postgres.createDatabase()
    await query('CREATE SCHEMA "Own one"; CREATE SCHEMA other')
    const inPath = (path: string) => connect(`${url}?options=${encodeURIComponent(`-c search_path=${path}`)}`)
    const keysOf = async (client: KeyValueStore) =>
      (await client.range({ key: 'a', end: 'z' }, call)).kvs.map(({ key }) => key)
    await inPath('public').txn({ compare: [], success: [put('public', 1)] }, call)
    const own = inPath('"Own\\ one",public')
    await own.txn({ compare: [], success: [put('own', 1)] }, call)
    const clients = [own, inPath('public,"Own\\ one"'), inPath('other,public')]
    expect(await Promise.all(clients.map(keysOf))).toEqual([['own'], ['public'], []])
    await query('DROP TABLE "Own one".leastwise_counter, "Own one".leastwise_keys CASCADE')
    await expect(keysOf(own)).rejects.toThrowCode('LOG_ROLLED_BACK')
    await expect(keysOf(inPath('missing'))).rejects.toThrow('no schema of its search path')
  })

  it.each([
    ['sslmode=verify-full', 'offers no TLS'],
    ['sslmode=verify-full&sslrootcert=missing.pem', 'check sslrootcert'],
  ])('names TLS as the cause of a failure with %s', async (settings, words) => {
    await expect(connect(`${database.url}?${settings}`).range({ key: 'a' }, call)).rejects.toThrow(words)
  })

  it('compares the bytes of a key beside its revision', async () => {
    const client = connect(database.url)
    const { revision } = await client.txn({ compare: [], success: [put('bytes', 1)] }, call)
    const holds = async (byte: number): Promise<boolean> => {
      const condition = { key: 'bytes', target: 'modRevision', is: '=', value: revision } as const
      return (await client.txn({ compare: [{ ...condition, holds: Uint8Array.of(byte) }], success: [] }, call))
        .succeeded
    }
    expect([await holds(1), await holds(2)]).toEqual([true, false])
  })

  it('refuses the append of a survivor after a rollback has given its revision to another head', async () => {
    const { url, query } = await postgres.createDatabase()
    const member = { id: 'a', key: createMemberKey(systemRandom) }
    const options = { etcd: connect(url), clusterId: 'cluster', logId: 'log', member }
    await using survivor = await createEtcdLog(options, call)
    await survivor.append([Uint8Array.of(1)])
    await query('DELETE FROM leastwise_keys WHERE revision > 2; UPDATE leastwise_counter SET revision = 2')
    await using replacement = await openEtcdLog(options, call)
    await replacement.append([Uint8Array.of(2)])
    await expect(survivor.append([Uint8Array.of(3)])).rejects.toThrowCode('LOG_ROLLED_BACK')
    expect([(await replacement.refresh()).index, (await replacement.entry(1n))?.data[0]]).toEqual([1n, 2])
  })

  it('deletes the keys of an expired lease while no client writes', async () => {
    const client = connect(database.url)
    const { lease } = await client.grantLease(60_000, call)
    const { revision } = await client.txn({ compare: [], success: [{ ...put('leased', 1), lease }] }, call)
    await database.query('UPDATE leastwise_leases SET expires = now()')
    expect(await client.keepLease(lease, call)).toBe(0)
    const next = await client
      .watch({ key: 'leased' }, revision + 1n, call)
      [Symbol.asyncIterator]()
      .next()
    expect(next.value).toMatchObject({ events: [{ kind: 'delete', key: 'leased' }] })
  })

  it('commits synchronously in a session that has switched that off, and leaves the pool of a host open', async () => {
    const session = new pg.Client({ connectionString: database.url, options: '-c synchronous_commit=off' })
    await session.connect()
    onTestFinished(async () => {
      await session.end()
    })
    const client = connect(session)
    await client.range({ key: 'a' }, call)
    await session.query('BEGIN')
    await client.txn({ compare: [], success: [put('durable', 1)] }, call)
    await client.close()
    expect((await session.query('SHOW synchronous_commit')).rows).toEqual([{ synchronous_commit: 'on' }])
  })

  it('names the cause of a failed connection, and never the password', async () => {
    const withPassword = database.url.replace('app@', 'app:heron@')
    const urls = [`${withPassword}x`, withPassword.replace('app:', 'stranger:'), 'postgres://app:heron@127.0.0.1:x/a']
    const errors = await Promise.all(
      urls.map((url) =>
        connect(url)
          .range({ key: 'a' }, call)
          .catch((e: unknown) => e),
      ),
    )
    expect(errors).toMatchObject([{ code: 'ETCD_REFUSED' }, { code: 'ETCD_UNTRUSTED' }, { code: 'USAGE' }])
    for (const error of errors) expect(JSON.stringify(error, ['message', 'stack', 'cause'])).not.toContain('heron')
  })
})

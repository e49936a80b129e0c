// `pg-native` sends each parameter as text. It has a project of its own, because TypeORM uses it once it is installed.
import { createUnlockKey, openManager } from '@leastwise/cluster'
import { postgresStore, type SqlHandle } from '@leastwise/cluster/stores'
import { checkStore, openCa } from '@leastwise/identity/node'
import { openSecrets } from '@leastwise/secrets/node'
import type pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { newCsr, newGrant } from '../../../../test/identity/blocks/support.ts'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { startPostgres, type TestPostgres } from '../../../../test/peers/support/postgres.ts'
import { lacksLibpqHeaders, useProject } from '../../../../test/peers/support/store-project.ts'
import { BUILD_LIMIT_MS } from '../../../../test/peers/support/user-project.ts'

type DataSource = SqlHandle & {
  readonly driver: { readonly postgres: unknown }
  readonly initialize: () => Promise<unknown>
  readonly destroy: () => Promise<void>
}

describePeer('postgresStore with pg-native', needs('initdb', 'pgbouncer') ?? lacksLibpqHeaders(), () => {
  const { load, buildLibpq } = useProject(['pg@8.23.1', 'pg-native@3.9.1', 'typeorm@1.1.4'])
  const loadNative = () => (load('pg') as typeof pg).native!
  let postgres: TestPostgres
  beforeAll(async () => {
    postgres = await startPostgres()
    await buildLibpq()
  }, BUILD_LIMIT_MS)
  afterAll(async () => await postgres.close())

  const HANDLES: Readonly<Record<string, (url: string) => Promise<SqlHandle>>> = {
    alone: async (connectionString) => {
      const pool = new (loadNative().Pool)({ connectionString })
      onTestFinished(async () => await pool.end())
      return pool
    },
    'below TypeORM': async (url) => {
      const typeorm = load('typeorm') as { readonly DataSource: new (options: object) => DataSource }
      const source = new typeorm.DataSource({ type: 'postgres', url })
      await source.initialize()
      onTestFinished(async () => await source.destroy())
      expect(source.driver.postgres).toBe(loadNative())
      return source
    },
  }

  describe.each(Object.entries(HANDLES))('%s', (_name, connect) => {
    const createOptions = async () => {
      const { url } = await postgres.createDatabase()
      return { store: postgresStore(await connect(url)), unlockKey: createUnlockKey() }
    }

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

    it('keeps the state of a manager', async () => {
      const options = { ...(await createOptions()), listen: '127.0.0.1:0' }
      await using manager = await openManager(options)
      await manager.secrets.create({ name: 'kept', value: 'heron' })
      await using replica = await openManager(options)
      expect(replica.secrets.list()).toMatchObject([{ name: 'kept' }])
    })
  })
})

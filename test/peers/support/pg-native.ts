// `pg-native` sends each parameter as text. It has a project of its own, because TypeORM uses it once it is installed.
import { postgresStore, type ReadyStore, type SqlHandle } from 'leastwise/stores'
import type pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished } from 'vitest'
import { describePeer, needs } from './needs.ts'
import { startPostgres, type TestPostgres } from './postgres.ts'
import { lacksLibpqHeaders, useProject } from './store-project.ts'
import { BUILD_LIMIT_MS } from './user-project.ts'

type DataSource = SqlHandle & {
  readonly driver: { readonly postgres: unknown }
  readonly initialize: () => Promise<unknown>
  readonly destroy: () => Promise<void>
}

/** Defines tests for `pg-native` alone and below TypeORM. `createStore` gives a store in a new database. */
export function describePgNative(title: string, defineTests: (createStore: () => Promise<ReadyStore>) => void): void {
  describePeer(title, needs('initdb', 'pgbouncer') ?? lacksLibpqHeaders(), () => {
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
      defineTests(async () => {
        const { url } = await postgres.createDatabase()
        return postgresStore(await connect(url))
      })
    })
  })
}

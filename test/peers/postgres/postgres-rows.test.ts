import { execFile } from 'node:child_process'
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { describePeer, needs } from '../support/needs.ts'
import { startPostgres, type TestPostgres } from '../support/postgres.ts'

const ROOT = resolve(import.meta.dirname, '../../..')
const FILES = ['examples/pure/rows.mjs', 'examples/pure/rows-postgres.mjs', 'test/peers/support/rows-server.mjs']

describePeer('three servers that create the keys of 40 tenants in PostgreSQL', needs('initdb', 'pgbouncer'), () => {
  let postgres: TestPostgres
  beforeAll(async () => {
    postgres = await startPostgres()
  })
  afterAll(async () => {
    await postgres.close()
  })

  async function race(save: 'swap' | 'upsert'): Promise<(...args: string[]) => Promise<unknown>> {
    const options = { cwd: tempDir(), env: { DATABASE_URL: (await postgres.createDatabase()).url }, timeout: 100_000 }
    symlinkSync(join(ROOT, 'node_modules'), join(options.cwd, 'node_modules'))
    for (const file of FILES) {
      const text = readFileSync(join(ROOT, file), 'utf8')
      writeFileSync(join(options.cwd, basename(file)), text)
    }
    const server = async (...args: string[]): Promise<unknown> =>
      JSON.parse((await promisify(execFile)(process.execPath, ['rows-server.mjs', ...args], options)).stdout)
    await server('create')
    await Promise.all([server(save, '0'), server(save, '1'), server(save, '2')])
    return server
  }

  it('lose no row with the compare-and-swap of the example, also while the master key changes', async () => {
    const server = await race('swap')
    expect(await server('read-former', '0,1,2')).toEqual({ intact: 120 })
    await Promise.all([server('write', '3'), server('change'), server('write', '4')])
    expect(await server('read-next', '0,1,2,3,4')).toEqual({ intact: 200 })
    expect(await server('read-former', '0')).toEqual({ KEYS_WRONG: 40 })
  })

  it('lose the rows of two servers with an upsert', async () => {
    const server = await race('upsert')
    expect(await server('read-former', '0,1,2')).toEqual({ intact: 40, RECORD_UNKNOWN_KEY: 80 })
  })
})

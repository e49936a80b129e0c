// Follows the steps of the page, with its own program and statements.
import { readFileSync } from 'node:fs'
import { runInThisContext } from 'node:vm'
import { checkStore, generateUnlockKey, mysqlStore, openCa, postgresStore, type Store } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { createPool } from 'mysql2/promise'
import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { newGrant } from '../../blocks/machine/support.ts'
import { blocks } from '../../docs/blocks.ts'
import { DAMAGES } from '../../support/damaging-store.ts'
import { collectWarnings } from '../../support/warnings.ts'
import { startMariadb } from '../support/mariadb.ts'
import { describePeer, needs } from '../support/needs.ts'
import { startPostgres } from '../support/postgres.ts'

const PAGE = ['docs/operations/outages.md', 'examples/recipes/damaged-state.md'].flatMap((page) =>
  blocks(readFileSync(new URL(`../../../${page}`, import.meta.url), 'utf8')),
)
const printed = (part: string, name = 'ca'): string =>
  PAGE.find(({ text }) => text.includes(part))!.text.replaceAll("'ca'", `'${name}'`)
const unlockKey = generateUnlockKey()

type Open = (options: { readonly store: Store }) => Promise<unknown>

async function findLastWholeRecord(store: Store, name: string, open: Open): Promise<string> {
  const body = printed('storeWith', name).replace(/^import .*/gm, '')
  const source = `async (openCa, store, unlockKey, console) => {${body}}`
  const program = runInThisContext(source) as (...given: unknown[]) => Promise<void>
  let lastLine = ''
  await program(open, store, unlockKey, { log: (line: string) => (lastLine = line) })
  return /^the last whole record is (\d+)$/.exec(lastLine)![1]!
}

describePeer('in PostgreSQL', needs('initdb', 'pgbouncer'), () => {
  it('a CA returns to its state before a driver has changed bytes', async () => {
    collectWarnings()
    const postgres = await startPostgres()
    const pool = new pg.Pool({ connectionString: (await postgres.createDatabase()).url }).on('error', () => undefined)
    onTestFinished(async () => await pool.end().finally(postgres.close))
    const store = postgresStore(pool)
    const append: Store['append'] = async (name, index, record) =>
      await store.append(name, index, DAMAGES['converts to UTF-8'](record))
    const kept = newGrant()
    const lost = newGrant()
    const evict = async (through: Store, nodeId: string): Promise<void> => {
      await using ca = await openCa({ store: through, unlockKey })
      await ca.evict(nodeId)
    }
    await evict(store, kept.nodeId)
    await Promise.allSettled([evict({ ...store, append }, lost.nodeId)])
    await expect(openCa({ store, unlockKey })).rejects.toThrow('outages.md')

    await pool.query(printed('BEGIN').replaceAll('11', await findLastWholeRecord(store, 'ca', openCa)))
    await using ca = await openCa({ store, unlockKey })
    expect(await ca.evictedNodes()).toMatchObject([{ nodeId: kept.nodeId }])
    await ca.evict(lost.nodeId)
    expect(await ca.evictedNodes()).toHaveLength(2)
  })
})

describePeer('in a BLOB column of MariaDB without strict mode', needs('mariadbd'), () => {
  it.each(['still works', 'has ended'])('the secrets survive a cut snapshot, if the server %s', async (server) => {
    collectWarnings()
    const mariadb = await startMariadb('--sql-mode=')
    const pool = createPool(await mariadb.createDatabase())
    onTestFinished(async () => await pool.end().finally(mariadb.close))
    const store = mysqlStore(pool)
    await using ca = await openCa({ store, unlockKey })
    await pool.query('ALTER TABLE block_records MODIFY record BLOB NOT NULL')
    const open = async (options = { store: store as Store }) => await openSecrets({ ...options, unlockKey, ca })
    const secrets = await open()
    const names = ['a', 'b', 'c', 'd', 'e', 'f']
    for (const name of names) await secrets.put(name, 'k'.repeat(9000))
    await expect(open()).rejects.toThrowCode('STATE_FILE_DAMAGED')

    await expect(checkStore(store)).rejects.toThrow(printed('the store cuts').trim())
    await pool.query(printed('ALTER TABLE'))
    await checkStore(store)
    if (server === 'still works') await secrets.lock({ unlockKey })
    await secrets.close()
    if (server === 'has ended')
      await pool.query(printed('AND at >', 'secrets').replace('11', await findLastWholeRecord(store, 'secrets', open)))

    await using repaired = await open()
    await repaired.put('g', 'new')
    expect((await repaired.list()).map(({ name }) => name)).toEqual([...names, 'g'])
  })
})

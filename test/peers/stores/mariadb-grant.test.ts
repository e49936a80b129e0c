import { readFileSync } from 'node:fs'
import { checkStore, mysqlStore } from 'leastwise/identity/node'
import { createConnection, createPool } from 'mysql2/promise'
import { expect, it, onTestFinished } from 'vitest'
import { blocks } from '../../docs/blocks.ts'
import { startMariadb } from '../support/mariadb.ts'
import { describePeer, needs } from '../support/needs.ts'
import { readPage } from '../support/user-project.ts'

describePeer("the manual's GRANT for MariaDB", needs('mariadbd'), () => {
  it('lets a store work on the primary, and write nothing on a demoted one', async () => {
    const mariadb = await startMariadb()
    onTestFinished(async () => await mariadb.close())
    const url = new URL(await mariadb.createDatabase())
    const admin = await createConnection({ uri: url.href, multipleStatements: true })
    onTestFinished(async () => await admin.end())

    // The test's server starts without the tables for accounts.
    await admin.query('CREATE DATABASE mysql; USE mysql')
    await admin.query(readFileSync('/usr/share/mysql/mysql_system_tables.sql', 'utf8'))
    await admin.query("FLUSH PRIVILEGES; CREATE DATABASE fleet; CREATE USER 'fleet'")
    const grant = blocks(readPage('reference/databases.md')).find(({ language }) => language === 'sql')!
    await admin.query(grant.text)

    const pool = createPool({ host: url.hostname, port: Number(url.port), user: 'fleet', database: 'fleet' })
    onTestFinished(async () => await pool.end())
    const store = mysqlStore(pool)
    await checkStore(store)

    await admin.query('SET GLOBAL read_only = 1')
    await expect(store.append('later', 0, Uint8Array.of(1))).rejects.toThrow(/read.only/)
  })
})

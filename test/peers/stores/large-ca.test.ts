import { mysqlStore } from 'leastwise/identity/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { createPool } from 'mysql2/promise'
import { expect, it, onTestFinished } from 'vitest'
import { memoryCa, newCsr, newGrant } from '../../blocks/machine/support.ts'
import { catchWarnings } from '../../blocks/storage/state/support.ts'
import { startMariadb } from '../support/mariadb.ts'
import { describePeer, needs } from '../support/needs.ts'

describePeer('a CA that outgrows one record', needs('mariadbd'), () => {
  it('evicts, changes its key and opens again on MariaDB', async () => {
    const mariadb = await startMariadb()
    onTestFinished(mariadb.close)
    const url = await mariadb.createDatabase()
    const admin = createPool(url)
    await admin.query('SET GLOBAL max_allowed_packet = 655360').finally(async () => await admin.end())
    const pool = createPool(url)
    onTestFinished(async () => await pool.end())
    catchWarnings()
    const [store, unlockKey, csr] = [mysqlStore(pool), generateUnlockKey(), await newCsr()]
    const ca = await memoryCa({ store, unlockKey: generateUnlockKey() })
    const grants = Array.from({ length: 700 }, () => newGrant())
    await Promise.all(grants.map(async (grant) => await ca.sign(csr, grant)))
    await ca.evict(grants[0]!.nodeId)
    await ca.lock({ unlockKey })
    expect(Buffer.from((await store.read('ca', 0))[0]!.record).toString('latin1', 0, 20)).toBe('leastwise-ca 3 part ')
    expect(await (await memoryCa({ store, unlockKey })).nodes()).toHaveLength(699)
  })
})

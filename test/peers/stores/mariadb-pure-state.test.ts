import { generateUnlockKey } from 'leastwise/tokens/node'
import { createPool, type Pool, type ResultSetHeader } from 'mysql2/promise'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import {
  buildPureExample,
  EXAMPLE_FILES,
  type PureExample,
  type Row,
  type RowStore,
  type SharedState,
} from '../../support/pure-example.ts'
import { startMariadb, type TestMariadb } from '../support/mariadb.ts'
import { describePeer, needs } from '../support/needs.ts'
import { readPage } from '../support/user-project.ts'

const KEY = generateUnlockKey()
const SCHEMA = EXAMPLE_FILES.get('schema.sql')!
const LONG_SCHEMA = SCHEMA.replace('record text', 'record LONGTEXT')
const [VERSION, LOAD, REPLACE] = readPage('../examples/recipes/one-row.md').match(/(?<=\| `)(SELECT|UPDATE) [^`]+/g)!

/** The store that a reader makes from the three statements of the guide. */
function storeOf(pool: Pool, replaceSql = REPLACE!): RowStore {
  const select = async (sql: string): Promise<Row> => ((await pool.query(sql))[0] as Row[])[0]!
  return {
    version: async () => (await select(VERSION)).version,
    load: () => select(LOAD!),
    async replace(version, row) {
      const [result] = await pool.query<ResultSetHeader>(replaceSql, [row.version, row.data_keys, row.record, version])
      return result.affectedRows === 1
    },
  }
}

describePeer('state.ts of examples/pure-cluster on MariaDB', needs('mariadbd'), () => {
  let mariadb: TestMariadb
  let example: PureExample
  beforeAll(async () => {
    example = await buildPureExample()
    mariadb = await startMariadb()
  })
  afterAll(async () => {
    example.remove()
    await mariadb.close()
  })

  function connect(uri: string, connectionLimit = 4): Pool {
    const pool = createPool({ uri, connectionLimit, multipleStatements: true })
    onTestFinished(() => pool.end())
    return pool
  }

  async function createDatabase(schema: string): Promise<string> {
    const uri = await mariadb.createDatabase()
    await connect(uri).query(schema)
    return uri
  }

  const open = (store: RowStore, root = 'root'): Promise<SharedState> =>
    example.openState(store, KEY, async () => ({ clusterId: 'cluster', root, rootKey: 'key' }))

  it('gives three servers one CA, and loses none of their concurrent changes', async () => {
    const uri = await createDatabase(LONG_SCHEMA)
    const servers = await Promise.all(['a', 'b', 'c'].map((root) => open(storeOf(connect(uri)), root)))
    const name = 'x'.repeat(5000)
    const ids = Array.from({ length: 30 }, (_, index) => `node ${index}`)
    await Promise.all(ids.map((id, index) => servers[index % 3]!.commit((state) => (state.members[id] = { name }))))

    const states = await Promise.all(servers.map((server) => server.read()))
    expect(new Set(states.map((state) => state['root'])).size).toBe(1)
    for (const { members } of states) expect(Object.keys(members).sort()).toEqual(ids.toSorted())
  })

  it.each([
    ['STRICT_TRANS_TABLES', 'ER_DATA_TOO_LONG'],
    ['', 'RECORD_NOT_AUTHENTIC'],
  ])('fails at the first start with a TEXT column, in the SQL mode "%s"', async (mode, code) => {
    const pool = connect(await createDatabase(SCHEMA), 1)
    await pool.query('SET sql_mode = ?', [mode])
    await expect(open(storeOf(pool))).rejects.toMatchObject({ code })
  })

  it('refuses an UPDATE without its condition', async () => {
    const pool = connect(await createDatabase(LONG_SCHEMA))
    const withoutCondition = REPLACE!.replace('WHERE version = ?', 'WHERE ? IS NOT NULL')
    await expect(open(storeOf(pool, withoutCondition))).rejects.toThrow('ignores the version')
  })
})

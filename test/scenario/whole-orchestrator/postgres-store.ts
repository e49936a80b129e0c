import type { Store } from 'leastwise/identity/node'
import type { Pool } from 'pg'

const TABLES = `SELECT pg_advisory_xact_lock(hashtext('block_records'));
  CREATE TABLE IF NOT EXISTS block_names (name text PRIMARY KEY, next bigint NOT NULL);
  CREATE TABLE IF NOT EXISTS block_records (name text, index bigint, record bytea NOT NULL, PRIMARY KEY (name, index))`
const READ = 'SELECT index, record FROM block_records WHERE name = $1 AND index >= $2 ORDER BY index'
const APPEND = `WITH won AS (UPDATE block_names SET next = next + 1 WHERE name = $1 AND next = $2 RETURNING name)
  INSERT INTO block_records SELECT name, $2, $3 FROM won`
const TRIM = 'DELETE FROM block_records WHERE name = $1 AND index < $2'

export async function postgresStore(pool: Pool): Promise<Store> {
  await pool.query(TABLES)
  return {
    read: async (name, from) =>
      (await pool.query(READ, [name, from])).rows.map(({ index, record }) => ({ index: Number(index), record })),
    append: async (name, index, record) => {
      if (index === 0) await pool.query('INSERT INTO block_names VALUES ($1, 0) ON CONFLICT DO NOTHING', [name])
      return (await pool.query(APPEND, [name, index, record])).rowCount === 1
    },
    trim: async (name, before) => void (await pool.query(TRIM, [name, before])),
  }
}

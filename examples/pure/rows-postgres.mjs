// The queries of `rows.mjs`. `pool` is a pool of the package `pg`, and must connect to the primary.

export const SCHEMA = `
  CREATE TABLE tenant_keys (tenant text PRIMARY KEY, keys bytea NOT NULL);
  CREATE TABLE tenant_rows (tenant text, name text, record bytea NOT NULL, PRIMARY KEY (tenant, name))`

export function postgresTenant(pool, id) {
  const query = async (sql, ...values) => (await pool.query(sql, [id, ...values])).rows[0]?.result ?? null
  return {
    id,
    loadKeys: () => query('SELECT keys AS result FROM tenant_keys WHERE tenant = $1'),
    // This is the compare-and-swap: neither statement replaces keys that the caller has not read.
    swapKeys: (loaded, bytes) =>
      loaded === null
        ? query('INSERT INTO tenant_keys VALUES ($1, $2) ON CONFLICT DO NOTHING', bytes)
        : query('UPDATE tenant_keys SET keys = $2 WHERE tenant = $1 AND keys = $3', bytes, loaded),
    hasRows: () => query('SELECT EXISTS (SELECT FROM tenant_rows WHERE tenant = $1) AS result'),
    getRow: (name) => query('SELECT record AS result FROM tenant_rows WHERE tenant = $1 AND name = $2', name),
    putRow: (name, record) =>
      query(
        'INSERT INTO tenant_rows VALUES ($1, $2, $3) ON CONFLICT (tenant, name) DO UPDATE SET record = $3',
        name,
        record,
      ),
  }
}

import type { SelectJson } from './find-schema.ts'

/** `leastwise_leases` does not count, because a lost lease is the same as an expired one. */
const SETTINGS_SQL = `json_build_object('fsync', current_setting('fsync'), 'isUnlogged', EXISTS (
  SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
  WHERE nspname = $1::text AND relname IN ('leastwise_counter', 'leastwise_keys') AND relpersistence = 'u'))`

/** Gives the same warning as `postgresStore`. It never rejects, because a hosted server may refuse the question. */
export async function warnIfNotDurable(select: SelectJson, schema: string): Promise<void> {
  const { fsync, isUnlogged } = Object(await select(SETTINGS_SQL, schema).catch(() => null)) as Record<string, unknown>
  const remedies = [
    ...(fsync === 'off' ? ['set fsync to on'] : []),
    ...(isUnlogged === true ? ['a crash empties an UNLOGGED table, so run ALTER TABLE with SET LOGGED'] : []),
  ]
  if (remedies.length > 0)
    process.emitWarning(
      `postgresLog: this database can lose records, and with them the eviction of a node; ${remedies.join('; ')}`,
      { code: 'LEASTWISE_STORE_NOT_DURABLE' },
    )
}

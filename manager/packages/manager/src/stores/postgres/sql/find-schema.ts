import { ClusterError } from '@leastwise/contract'
import { EtcdLogError } from '@leastwise/raftlog-etcd'

/** Evaluates one SQL expression of the type `json` or `jsonb`, and returns the parsed value. */
export type SelectJson = (expression: string, ...values: string[]) => Promise<unknown>

export const quoteIdentifier = (name: string): string => `"${name.replaceAll('"', '""')}"`

/**
 * SQL that tells whether row-level security hides all rows of the table `c` from the role. Such a table would look
 * empty, as after a rollback.
 */
export const ROWS_ARE_HIDDEN_SQL = `(row_security_active(c.oid) AND NOT EXISTS (
  SELECT FROM pg_policy, unnest(polroles) AS r WHERE polrelid = c.oid AND polpermissive
    AND CASE r WHEN 0 THEN true ELSE pg_has_role(r, 'USAGE') END))`

interface SchemaSurvey {
  /** The schemas of the search path that exist, and that the role may use. */
  readonly path: readonly string[]
  /** Whether the program has set the search path. Otherwise it comes from the role, the database or the server. */
  readonly isSetByProgram: boolean
  /** The schemas that have the table `leastwise_keys`. */
  readonly tables: readonly {
    readonly schema: string
    readonly isReadable: boolean
    readonly isHidden: boolean
    /** Whether the table belongs to the role. */
    readonly isOwned: boolean
    /** Whether the search path names the schema, although the role may not use it. */
    readonly isSkipped: boolean
  }[]
}

const SURVEY_SQL = `json_build_object(
  'path', current_schemas(false),
  'isSetByProgram', (SELECT source IN ('client', 'session') FROM pg_settings WHERE name = 'search_path'),
  'tables', (
    SELECT coalesce(json_agg(json_build_object(
      'schema', nspname,
      'isReadable', has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT'),
      'isOwned', pg_get_userbyid(relowner) = current_user,
      'isHidden', ${ROWS_ARE_HIDDEN_SQL},
      'isSkipped', NOT has_schema_privilege(n.oid, 'USAGE') AND nspname::text IN (
        SELECT replace(trim(both ' "' FROM entry), '$user', current_user::text)
        FROM unnest(string_to_array(current_setting('search_path'), ',')) entry)
    )), '[]') FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relname = 'leastwise_keys'))`

const NAME_THE_SCHEMA = 'name the schema with the option schema or LEASTWISE_POSTGRES_SCHEMA'

/**
 * Chooses the schema if the program has named none. The search path can change after the cluster was founded, for
 * example when a migration creates a schema with the role's name. So an existing cluster is preferred to the first
 * schema of the path.
 *
 * Each schema can hold a cluster. So a cluster in a later schema counts only if it has one of `ownKeys`. The role's own
 * tables count with any key, unless the program has set the search path. A wrong key then founds no second cluster.
 *
 * @param ownKeys - Keys that only the caller's own cluster has.
 */
export async function findSchema(select: SelectJson, ownKeys: readonly string[]): Promise<string> {
  const { path, isSetByProgram, tables } = (await select(SURVEY_SQL)) as SchemaSurvey
  const hasRows = async (schema: string, keys: readonly string[] | null): Promise<boolean> =>
    tables.some((table) => table.schema === schema && table.isReadable) &&
    (await select(
      `to_json(EXISTS (SELECT FROM ${quoteIdentifier(schema)}.leastwise_keys
        ${keys === null ? '' : 'WHERE key IN (SELECT json_array_elements_text($1::json))'}))`,
      ...(keys === null ? [] : [JSON.stringify(keys)]),
    )) === true
  const [first] = path
  const countsWithAnyKey = (schema: string): boolean =>
    schema === first || (!isSetByProgram && tables.some((table) => table.schema === schema && table.isOwned))
  for (const schema of path) if (await hasRows(schema, countsWithAnyKey(schema) ? null : ownKeys)) return schema
  for (const { schema, isSkipped, isHidden } of tables) {
    // The hidden rows may be a cluster. `prepareTables` refuses this schema, and names the cause.
    if (isHidden && !isSetByProgram && path.includes(schema)) return schema
    const name = quoteIdentifier(schema)
    if (isSkipped)
      throw new EtcdLogError(
        'ETCD_REFUSED',
        `the role may not use the schema ${name}, which has the tables; grant its use, or ${NAME_THE_SCHEMA}`,
      )
    if (isSetByProgram || !(await hasRows(schema, ownKeys))) continue
    // Another replica has founded the cluster since the first search.
    if (path.includes(schema)) return schema
    throw new ClusterError(
      'CLUSTER_EXISTS',
      `the cluster of this unlock key is in the schema ${name}, which is not in the search path; ${NAME_THE_SCHEMA}`,
    )
  }
  if (first !== undefined) return first
  throw new EtcdLogError('ETCD_REFUSED', 'the role can use no schema of its search path; create one, or grant its use')
}

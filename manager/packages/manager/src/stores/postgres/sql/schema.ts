// The tables are a key-value store with the semantics of etcd. `leastwise_keys` has one row for each version of a key,
// and a null value marks a deletion. The revision counter is a row that each write locks. A SQL sequence is not used,
// because it leaves gaps in the numbers, and a gap would block watches.
//
// Each call is one statement, so a client that hangs holds no lock. No session state is needed, so a connection pooler
// in transaction mode works.

/** The SQLSTATEs that the functions raise. */
export const CUSTOM_SQLSTATES = { compacted: 'LW001', refused: 'LW002', standby: 'LW003' } as const

// The settings of each SQL function, which force the planner to use indexes. A connection may plan its statements while
// the tables are still very small, and keeps those plans when the tables grow.
const PLPGSQL_FUNCTION_OPTIONS = `LANGUAGE plpgsql
  SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off`

const CREATE_TABLES_SQL = `
CREATE TABLE IF NOT EXISTS leastwise_counter (
  id boolean PRIMARY KEY DEFAULT true CHECK (id),
  revision bigint NOT NULL,
  compacted bigint NOT NULL
);
CREATE TABLE IF NOT EXISTS leastwise_keys (
  key text COLLATE "C" NOT NULL,
  revision bigint NOT NULL,
  value bytea,
  created bigint NOT NULL DEFAULT 0,
  version bigint NOT NULL DEFAULT 0,
  lease bigint NOT NULL DEFAULT 0,
  PRIMARY KEY (revision, key)
);
CREATE INDEX IF NOT EXISTS leastwise_keys_by_key ON leastwise_keys (key, revision DESC);
CREATE INDEX IF NOT EXISTS leastwise_keys_by_lease ON leastwise_keys (lease) WHERE lease <> 0;
CREATE TABLE IF NOT EXISTS leastwise_leases (
  id bigint PRIMARY KEY,
  seconds integer NOT NULL,
  expires timestamptz NOT NULL
);`

/**
 * Inserts the row of the revision counter. The first replica does that, and not `POSTGRES_SCHEMA`. So a dump of the data
 * can be restored into tables that a migration has created.
 */
export const insertCounterSql = (prefix: string): string =>
  `INSERT INTO ${prefix}leastwise_counter
  SELECT true, coalesce(max(revision), 1), 0 FROM ${prefix}leastwise_keys ON CONFLICT DO NOTHING`

/** The SQL function that inserts the counter's row for a role that may only read and update the counter. */
const START_FUNCTION_SQL = `
CREATE OR REPLACE FUNCTION leastwise_v1_start() RETURNS void SECURITY DEFINER LANGUAGE sql AS $$
  ${insertCounterSql('')}
$$;`

/** The SQL function that reads a range of keys from one snapshot. */
const RANGE_FUNCTION_SQL = `
CREATE OR REPLACE FUNCTION leastwise_v1_range(request jsonb) RETURNS jsonb STABLE ${PLPGSQL_FUNCTION_OPTIONS} AS $$
DECLARE
  head leastwise_counter;
  low text := request->>'key';
  high text := request->>'end';
  most bigint := (request->>'limit')::bigint + 1;
  as_of bigint;
  rows jsonb;
BEGIN
  IF pg_is_in_recovery() THEN RAISE SQLSTATE '${CUSTOM_SQLSTATES.standby}'; END IF;
  SELECT * INTO STRICT head FROM leastwise_counter WHERE id;
  as_of := coalesce((request->>'revision')::bigint, head.revision);
  IF as_of < head.compacted THEN RAISE SQLSTATE '${CUSTOM_SQLSTATES.compacted}'; END IF;
  IF as_of > head.revision THEN RAISE 'the revision lies in the future' USING ERRCODE = '${CUSTOM_SQLSTATES.refused}'; END IF;
  IF high IS NULL THEN
    SELECT jsonb_agg(leastwise_v1_row(k)) INTO rows FROM (
      SELECT * FROM leastwise_keys WHERE key = low AND revision <= as_of ORDER BY key, revision DESC LIMIT 1
    ) k WHERE value IS NOT NULL;
  ELSIF request->>'order' = 'descending' THEN
    SELECT jsonb_agg(leastwise_v1_row(k) ORDER BY key DESC) INTO rows FROM (
      SELECT * FROM leastwise_v1_live(low, high, as_of) ORDER BY key DESC LIMIT most
    ) k;
  ELSE
    SELECT jsonb_agg(leastwise_v1_row(k) ORDER BY key) INTO rows FROM (
      SELECT * FROM leastwise_v1_live(low, high, as_of) ORDER BY key LIMIT most
    ) k;
  END IF;
  RETURN jsonb_build_object('revision', head.revision::text, 'rows', coalesce(rows, '[]'));
END $$;`

/** Small SQL functions that PostgreSQL's query planner inlines. */
const HELPER_FUNCTIONS_SQL = `
CREATE OR REPLACE FUNCTION leastwise_v1_row(k leastwise_keys) RETURNS jsonb STABLE LANGUAGE sql AS $$
  SELECT jsonb_build_array(k.key, encode(k.value, 'base64'), k.revision::text, k.created::text, k.version::text, k.lease::text)
$$;
CREATE OR REPLACE FUNCTION leastwise_v1_live(low text, high text, as_of bigint) RETURNS SETOF leastwise_keys STABLE LANGUAGE sql AS $$
  SELECT * FROM (
    SELECT DISTINCT ON (key) * FROM leastwise_keys
    WHERE key >= low AND key < high AND revision <= as_of ORDER BY key, revision DESC
  ) k WHERE value IS NOT NULL
$$;`

/**
 * The SQL function that begins each write. It locks the revision counter, and deletes the expired leases and the lease
 * given as `revoked`. It returns the revision.
 */
const LOCK_FUNCTION_SQL = `
CREATE OR REPLACE FUNCTION leastwise_v1_lock(revoked bigint) RETURNS bigint ${PLPGSQL_FUNCTION_OPTIONS} AS $$
DECLARE
  newest bigint;
  ended bigint;
BEGIN
  IF pg_is_in_recovery() THEN RAISE SQLSTATE '${CUSTOM_SQLSTATES.standby}'; END IF;
  IF current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
    PERFORM set_config('synchronous_commit', 'on', true);
  END IF;
  SELECT revision INTO STRICT newest FROM leastwise_counter WHERE id FOR UPDATE;
  FOR ended IN DELETE FROM leastwise_leases WHERE id = revoked OR expires <= clock_timestamp() RETURNING id LOOP
    INSERT INTO leastwise_keys (key, revision)
    SELECT key, newest + 1 FROM leastwise_keys k WHERE lease = ended AND lease <> 0
      AND NOT EXISTS (SELECT FROM leastwise_keys later WHERE later.key = k.key AND later.revision > k.revision);
    IF FOUND THEN UPDATE leastwise_counter SET revision = revision + 1 WHERE id RETURNING revision INTO newest; END IF;
  END LOOP;
  RETURN newest;
END $$;`

/** The SQL function that runs a transaction. Writing a key twice in one transaction violates the primary key. */
const TXN_FUNCTION_SQL = `
CREATE OR REPLACE FUNCTION leastwise_v1_txn(request jsonb) RETURNS jsonb ${PLPGSQL_FUNCTION_OPTIONS} AS $$
DECLARE
  newest bigint := leastwise_v1_lock(0);
  writing bigint := newest + 1;
  succeeded boolean := true;
  ranges jsonb := '[]';
  step jsonb;
  name text;
  old leastwise_keys;
  difference integer;
  held bigint;
BEGIN
  FOR step IN SELECT jsonb_array_elements(request->'compare') LOOP
    name := step->>'key';
    SELECT * INTO old FROM leastwise_keys WHERE key = name ORDER BY key, revision DESC LIMIT 1;
    difference := sign(CASE WHEN old.value IS NULL THEN 0 WHEN step->>'target' = 'modRevision' THEN old.revision
      WHEN step->>'target' = 'createRevision' THEN old.created ELSE old.version END - (step->>'value')::numeric);
    succeeded := succeeded
      AND CASE step->>'is' WHEN '=' THEN difference = 0 WHEN '<' THEN difference < 0 WHEN '>' THEN difference > 0
        ELSE difference <> 0 END
      AND (step->>'holds' IS NULL OR decode(step->>'holds', 'base64') IS NOT DISTINCT FROM old.value);
  END LOOP;
  FOR step IN SELECT jsonb_array_elements(request->(CASE WHEN succeeded THEN 'success' ELSE 'failure' END)) LOOP
    name := step->>'key';
    IF step->>'kind' = 'range' THEN
      ranges := ranges || leastwise_v1_range(step->'range');
      CONTINUE;
    ELSIF step->>'kind' = 'delete' THEN
      INSERT INTO leastwise_keys (key, revision)
      SELECT key, writing FROM leastwise_v1_live(name, coalesce(step->>'end', name || ' '), writing);
    ELSE
      held := coalesce((step->>'lease')::bigint, 0);
      IF held <> 0 THEN
        -- Above READ COMMITTED, only the row lock shows that the lease was revoked after the snapshot.
        PERFORM FROM leastwise_leases WHERE id = held FOR KEY SHARE;
        IF NOT FOUND THEN RAISE 'the lease has ended' USING ERRCODE = '${CUSTOM_SQLSTATES.refused}'; END IF;
      END IF;
      SELECT * INTO old FROM leastwise_keys WHERE key = name ORDER BY key, revision DESC LIMIT 1;
      INSERT INTO leastwise_keys VALUES (name, writing, decode(step->>'value', 'base64'),
        coalesce(nullif(old.created, 0), writing), coalesce(old.version, 0) + 1, held);
    END IF;
    IF FOUND AND newest < writing THEN
      newest := writing;
      UPDATE leastwise_counter SET revision = writing WHERE id;
    END IF;
  END LOOP;
  RETURN jsonb_build_object('revision', newest::text, 'succeeded', succeeded, 'ranges', ranges);
END $$;`

/** How many revisions one poll covers for each watch. */
export const REVISIONS_PER_POLL = 256

/**
 * The SQL function that answers all watches of one client. It also ends expired leases, since an idle cluster makes no
 * other call.
 */
const CHANGES_FUNCTION_SQL = `
CREATE OR REPLACE FUNCTION leastwise_v1_changes(request jsonb) RETURNS jsonb ${PLPGSQL_FUNCTION_OPTIONS} AS $$
DECLARE
  answer jsonb;
BEGIN
  IF pg_is_in_recovery() THEN RAISE SQLSTATE '${CUSTOM_SQLSTATES.standby}'; END IF;
  PERFORM FROM leastwise_leases WHERE expires <= clock_timestamp();
  IF FOUND THEN PERFORM leastwise_v1_lock(0); END IF;
  SELECT jsonb_build_object('revision', head.revision::text, 'compacted', head.compacted::text, 'watches', (
    SELECT jsonb_agg((
      SELECT coalesce(jsonb_agg(leastwise_v1_row(k) ORDER BY revision, key), '[]') FROM leastwise_keys k
      WHERE revision >= (watch->>'from')::bigint AND revision < (watch->>'from')::bigint + ${REVISIONS_PER_POLL}
        AND (key >= watch->>'key' AND key < watch->>'end' OR key = watch->>'key')
    ) ORDER BY place) FROM jsonb_array_elements(request) WITH ORDINALITY AS w (watch, place)
  )) INTO STRICT answer FROM leastwise_counter head WHERE id;
  RETURN answer;
END $$;`

const COMPACT_FUNCTION_SQL = `
CREATE OR REPLACE FUNCTION leastwise_v1_compact(request jsonb) RETURNS jsonb ${PLPGSQL_FUNCTION_OPTIONS} AS $$
DECLARE
  up_to bigint := (request->>'revision')::bigint;
  since bigint;
  top record;
BEGIN
  IF up_to > leastwise_v1_lock(0) THEN
    RAISE 'the revision lies in the future' USING ERRCODE = '${CUSTOM_SQLSTATES.refused}';
  END IF;
  SELECT compacted INTO since FROM leastwise_counter WHERE id;
  FOR top IN
    SELECT key, max(revision) AS revision FROM leastwise_keys WHERE revision > since AND revision <= up_to GROUP BY key
  LOOP
    DELETE FROM leastwise_keys
    WHERE key = top.key AND revision <= top.revision AND (revision < top.revision OR value IS NULL);
  END LOOP;
  UPDATE leastwise_counter SET compacted = up_to WHERE id AND compacted < up_to;
  RETURN 'null';
END $$;`

/**
 * The SQL function that grants, renews or revokes a lease, by the database's clock. It returns the lease's seconds, or
 * 0 if the lease has ended.
 */
const LEASE_FUNCTION_SQL = `
CREATE OR REPLACE FUNCTION leastwise_v1_lease(request jsonb) RETURNS jsonb ${PLPGSQL_FUNCTION_OPTIONS} AS $$
DECLARE
  named bigint := (request->>'id')::bigint;
  lasts integer := (request->>'seconds')::integer;
BEGIN
  IF pg_is_in_recovery() THEN RAISE SQLSTATE '${CUSTOM_SQLSTATES.standby}'; END IF;
  IF request->>'kind' = 'grant' THEN
    INSERT INTO leastwise_leases VALUES (named, lasts, clock_timestamp() + lasts * interval '1 second');
  ELSIF request->>'kind' = 'keep' THEN
    UPDATE leastwise_leases SET expires = clock_timestamp() + seconds * interval '1 second'
    WHERE id = named AND expires > clock_timestamp() RETURNING seconds INTO lasts;
  ELSE
    PERFORM leastwise_v1_lock(named);
  END IF;
  RETURN to_jsonb(coalesce(lasts, 0));
END $$;`

/**
 * Sets the search path of the SQL functions to their own schema, because a later schema in the search path may hold
 * another cluster. The inlined functions are excluded. They use the search path of their caller, and a `SET` option
 * would prevent the inlining.
 */
const PIN_SEARCH_PATH_SQL = `
DO $$
DECLARE
  signature text;
BEGIN
  FOREACH signature IN ARRAY
    ARRAY['start()', 'range(jsonb)', 'lock(bigint)', 'txn(jsonb)', 'changes(jsonb)', 'compact(jsonb)', 'lease(jsonb)']
  LOOP
    EXECUTE format('ALTER FUNCTION %1$I.leastwise_v1_%2$s SET search_path = %1$I, pg_temp', current_schema(), signature);
  END LOOP;
END $$;`

/** This advisory lock is released at the end of the transaction, so it also works through a connection pooler. */
export const LOCK_SCHEMA_SQL = `SELECT pg_advisory_xact_lock(hashtext('leastwise schema'));`

/**
 * The SQL that creates the tables and functions of schema version 1 in the first schema of the search path. All names
 * begin with `leastwise_`. The SQL is idempotent, and inserts no rows. A manager replica runs it if the functions are
 * missing. Run it in your own migrations if the replicas' database role may not create tables.
 */
export const POSTGRES_SCHEMA: string = [
  LOCK_SCHEMA_SQL,
  CREATE_TABLES_SQL,
  HELPER_FUNCTIONS_SQL,
  START_FUNCTION_SQL,
  RANGE_FUNCTION_SQL,
  LOCK_FUNCTION_SQL,
  TXN_FUNCTION_SQL,
  CHANGES_FUNCTION_SQL,
  COMPACT_FUNCTION_SQL,
  LEASE_FUNCTION_SQL,
  PIN_SEARCH_PATH_SQL,
].join('\n')

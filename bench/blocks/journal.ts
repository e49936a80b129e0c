import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { openJournal } from 'leastwise/raftlog/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { diskDirectory } from '../disk-directory.ts'
import type { Effort } from '../harness.ts'
import { loadPeer } from '../peer-modules.ts'
import { cpuMs } from '../process-use.ts'
import type { Area, Row } from '../row.ts'
import { compare, type Side } from './compare.ts'

interface Database {
  readonly exec: (sql: string) => Database
  readonly prepare: (sql: string) => { run: (...values: string[]) => unknown; all: () => Record<string, string>[] }
  readonly close: () => unknown
}
type Sqlite = new (path: string) => Database

const PLAIN = 'better-sqlite3'
const ENCRYPTED = 'better-sqlite3-multiple-ciphers'

/** The key is raw, as our unlock key is. So opening derives nothing from a passphrase. */
function openSqlite(name: string, path: string): Database {
  const database = new (loadPeer(name) as Sqlite)(path)
  return name === ENCRYPTED ? database.exec(`PRAGMA key = 'raw:${'42'.repeat(32)}'`) : database
}

const JOBS = 20_000
const jobOf = (at: number) => ({ id: `job${at}`, state: 'running', note: 'v'.repeat(100), at })
type StoredJob = ReturnType<typeof jobOf>

const openJobs = async (directory: string, unlockKey: string) =>
  await openJournal({
    directory: join(directory, 'journal'),
    unlockKey,
    initial: new Map<string, StoredJob>(),
    evolve: (jobs: Map<string, StoredJob>, job: StoredJob) => jobs.set(job.id, job),
  })

function openJobTable(directory: string, name: string) {
  const database = openSqlite(name, join(directory, 'jobs.db')).exec(
    'PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; CREATE TABLE IF NOT EXISTS jobs (id PRIMARY KEY, job)',
  )
  const insert = database.prepare('INSERT OR REPLACE INTO jobs VALUES (?, ?)')
  const store = (at: number): unknown => insert.run(`job${at}`, JSON.stringify(jobOf(at)))
  const storeAll = (numbers: readonly number[]): void => {
    database.exec('BEGIN')
    for (const at of numbers) store(at)
    database.exec('COMMIT')
  }
  return { store, storeAll, close: () => database.close() }
}

/** Both sides keep their files in one directory. `name` is the package of the peer. */
interface Setup {
  readonly directory: string
  readonly name: string
  readonly unlockKey: string
}

const numbersFrom = (first: number, length: number): number[] => Array.from({ length }, (_, more) => first + more)

const sidesOf = (name: string, ours: Side['call'], theirs: Side['call'], atMost?: number): readonly Side[] => [
  { name: 'leastwise', pid: process.pid, call: ours },
  { name, pid: process.pid, call: theirs, ...(atMost === undefined ? {} : { atMost }) },
]

async function storeJobs({ directory, name, unlockKey }: Setup): Promise<void> {
  const journal = await openJobs(directory, unlockKey)
  for (let first = 0; first < JOBS; first += 500)
    await Promise.all(numbersFrom(first, 500).map(async (at) => await journal.append(jobOf(at))))
  await journal.close()
  const table = openJobTable(directory, name)
  table.storeAll(numbersFrom(0, JOBS))
  table.close()
}

/** Both sides load all jobs. A journal opens fastest after a snapshot, and slowest just before the next one. */
async function* compareReopening({ directory, name, unlockKey }: Setup, effort: Effort): AsyncGenerator<Row> {
  const load = (): unknown => {
    const database = openSqlite(name, join(directory, 'jobs.db'))
    const rows = database.prepare('SELECT * FROM jobs').all()
    database.close()
    return new Map(rows.map(({ id, job }) => [id, JSON.parse(job!) as unknown]))
  }
  const reopen = async (): Promise<void> => await (await openJobs(directory, unlockKey)).close()
  const sides = sidesOf(name, reopen, load, 5)

  // `lock` writes a snapshot.
  const compacted = await openJobs(directory, unlockKey)
  await compacted.lock({ unlockKey })
  await compacted.close()
  yield* compare({ job: `reopening after a snapshot of ${JOBS} jobs`, calls: 1, callers: 1 }, sides, effort)

  // The next snapshot is due when the events are as large as the last one, which takes a few more appends than these.
  const journal = await openJobs(directory, unlockKey)
  for (let at = 0; at < JOBS; at += 1) await journal.append(jobOf(at))
  await journal.close()
  yield* compare({ job: `reopening after ${JOBS} more single appends`, calls: 1, callers: 1 }, sides, effort)
}

/** SQLite blocks its caller. */
async function* compareAppends({ directory, name, unlockKey }: Setup, effort: Effort): AsyncGenerator<Row> {
  const journal = await openJobs(directory, unlockKey)
  const table = openJobTable(directory, name)
  const append = async (at: number): Promise<unknown> => await journal.append(jobOf(at))
  yield* compare({ job: 'one append', calls: 500, callers: 1 }, sidesOf(name, append, table.store, 2), effort)

  const appendAll = async (at: number): Promise<unknown> => await Promise.all(numbersFrom(16 * at, 16).map(append))
  const storeAll = (at: number): void => table.storeAll(numbersFrom(16 * at, 16))
  const sides = sidesOf(name, appendAll, storeAll)
  yield* compare({ job: '16 appends in one commit', calls: 100, callers: 1 }, sides, effort)
  await journal.close()
  table.close()
}

/** A journal in a directory beside SQLite, by the CPU time of this process. */
export const journal: Area = async function* (effort) {
  for (const name of [PLAIN, ENCRYPTED]) {
    if (loadPeer(name) === null || cpuMs(process.pid) === null) {
      yield {
        job: 'a journal',
        versus: name,
        absent: 'it needs Linux, and the installation of docs/contributing/benchmarks.md',
      }
      continue
    }
    const directory = diskDirectory()
    try {
      const setup = { directory, name, unlockKey: generateUnlockKey() }
      await storeJobs(setup)
      yield* compareAppends(setup, effort)
      yield* compareReopening(setup, effort)
    } finally {
      rmSync(directory, { recursive: true, force: true })
    }
  }
}

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { openJournal } from '@leastwise/raftlog/node'
import { generateUnlockKey } from '@leastwise/tokens/node'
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

/** SQLite blocks its caller. Reopening loads all jobs. */
async function* compareJournal(directory: string, name: string, effort: Effort): AsyncGenerator<Row, void, void> {
  const sides = (ours: Side['call'], theirs: Side['call'], atMost?: number): readonly Side[] => [
    { name: 'leastwise', pid: process.pid, call: ours },
    { name, pid: process.pid, call: theirs, ...(atMost === undefined ? {} : { atMost }) },
  ]
  const [unlockKey, path] = [generateUnlockKey(), join(directory, 'jobs.db')]
  const evolve = (jobs: Map<string, StoredJob>, job: StoredJob) => jobs.set(job.id, job)
  const open = async () =>
    await openJournal({
      directory: join(directory, 'journal'),
      unlockKey,
      initial: new Map<string, StoredJob>(),
      evolve,
    })
  const journal = await open()
  const database = openSqlite(name, path).exec(
    'PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; CREATE TABLE jobs (id PRIMARY KEY, job)',
  )
  const insert = database.prepare('INSERT OR REPLACE INTO jobs VALUES (?, ?)')
  const append = async (at: number): Promise<unknown> => await journal.append(jobOf(at))
  const store = (at: number): unknown => insert.run(`job${at}`, JSON.stringify(jobOf(at)))
  for (let at = 0; at < JOBS; at += 500)
    await Promise.all(Array.from({ length: 500 }, async (_, more) => await append(at + more)))
  database.exec('BEGIN')
  for (let at = 0; at < JOBS; at += 1) store(at)
  database.exec('COMMIT')

  yield* compare({ job: 'one append', calls: 500, callers: 1 }, sides(append, store, 2), effort)
  const sixteenFrom = (at: number): number[] => Array.from({ length: 16 }, (_, more) => 16 * at + more)
  const appendAll = async (at: number): Promise<unknown> => await Promise.all(sixteenFrom(at).map(append))
  const storeAll = (at: number): void => {
    database.exec('BEGIN')
    for (const each of sixteenFrom(at)) store(each)
    database.exec('COMMIT')
  }
  yield* compare({ job: '16 appends in one commit', calls: 100, callers: 1 }, sides(appendAll, storeAll), effort)
  await journal.close()
  database.close()
  const load = (): unknown => {
    const again = openSqlite(name, path)
    const rows = again.prepare('SELECT * FROM jobs').all()
    again.close()
    return new Map(rows.map(({ id, job }) => [id, JSON.parse(job!) as unknown]))
  }
  const reopen = async (): Promise<void> => await (await open()).close()
  yield* compare({ job: `reopening with ${JOBS} jobs`, calls: 1, callers: 1 }, sides(reopen, load, 5), effort)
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
      yield* compareJournal(directory, name, effort)
    } finally {
      rmSync(directory, { recursive: true, force: true })
    }
  }
}

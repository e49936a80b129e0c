// Opens a new journal in the working directory of a job, while the job runs and after its end.
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { openJournal } from 'leastwise/raftlog/node'

const tryJournal = (cwd) =>
  openJournal({ directory: join(cwd, 'journal'), initial: 0, evolve: (count) => count + 1 }).then(
    (journal) => journal.close().then(() => 'opened'),
    (error) => error.code,
  )

/** The job's script must create the file `started`, and wait for the file `tried`. Returns both results. */
export async function tryJournalBeside(cwd, ended) {
  while (!existsSync(join(cwd, 'started'))) await pause(20)
  const meanwhile = await tryJournal(cwd)
  writeFileSync(join(cwd, 'tried'), '')
  await ended
  return `${meanwhile}, then ${await tryJournal(cwd)}`
}

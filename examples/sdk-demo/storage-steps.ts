import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { generateUnlockKey, openJournal } from 'leastwise/raftlog/node'
import { evolve, type Job } from '../job-runner/jobs.ts'
import { type Needle, scanDirectories } from './byte-scan.ts'
import { expectRefusal } from './checks.ts'
import type { Demo } from './identity-steps.ts'
import { FIRST_PASSWORD, type LongJob, SECOND_PASSWORD, showNextRead, submittedIds } from './job-steps.ts'
import { printCall, printFact } from './print.ts'
import { startServer, stopAllProcesses, stopProcess, workDirectory } from './processes.ts'

const JOURNAL = join(workDirectory, 'data/server/jobs')

const needleOf = (text: string): Needle => ({ name: text, bytes: Buffer.from(text) })

export async function killServer({ admin, server, unlockKey, hasTmpfs }: Demo, { worker }: LongJob): Promise<void> {
  const jobs = await Promise.all(submittedIds.map(async (id) => await admin<Job>('/job', { id })))
  await stopProcess(server.child, 'SIGKILL')
  printFact('server', `ended by ${String(server.child.signalCode)}`)
  if (hasTmpfs) await showNextRead(worker, SECOND_PASSWORD)
  showLog(jobs)

  printCall('await openJournal({ directory, unlockKey, initial, evolve })')
  const options = { directory: JOURNAL, initial: new Map<string, Job>(), evolve }
  const withWrongKey = openJournal({ ...options, unlockKey: generateUnlockKey() })
  printFact('wrong KEK', `refused: ${await expectRefusal('KEYS_WRONG', withWrongKey)}`)
  const journal = await openJournal({ ...options, unlockKey })
  assert.deepEqual([...journal.state.values()], jobs)
  printFact('right KEK', `${journal.state.size} of ${jobs.length} jobs, each as before the kill`)
  await journal.close()

  const { url } = await startServer(server.port)
  printFact('server', `runs again at ${url}`)
}

function showLog(jobs: readonly Job[]): void {
  const file = readdirSync(JOURNAL, { recursive: true, encoding: 'utf8' }).find((name) => name.endsWith('.log'))
  assert.ok(file !== undefined, 'the journal has no log')
  const excerpt = readFileSync(join(JOURNAL, file)).subarray(256, 312)
  printFact('its log', excerpt.toString('latin1').replaceAll(/[^!-~]/g, '.'))

  const { findings } = scanDirectories([JOURNAL], jobs.flatMap(({ id, command }) => [id, command]).map(needleOf))
  assert.deepEqual(findings, [])
  printFact('in clear', `${findings.length} of the jobs' ids and commands`)
}

export async function searchDirectories({ unlockKey }: Demo): Promise<void> {
  await stopAllProcesses()
  const needles = [FIRST_PASSWORD, SECOND_PASSWORD, unlockKey].map(needleOf)
  const { files, findings } = scanDirectories([join(workDirectory, 'data')], needles)
  assert.deepEqual(findings, [])
  printFact('on disk', `${findings.length} of the nodes' ${files} files hold a password or the KEK`)
}

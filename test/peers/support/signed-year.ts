// A year in the life of a team that signs its jobs. All processes are real, and libfaketime gives them one clock.
import { execFileSync } from 'node:child_process'
import { renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { openTeam, type Service, type Team, type TeamOptions } from '../../support/signed-team.ts'
import { program } from './needs.ts'

/** The longest pause of the timer that signatures of 14 days allow. */
const DAYS_BETWEEN_RENEWALS = 13
const LAST_DAY = 377

const JOBS = {
  show: { command: 'cat "$LEASTWISE_SECRETS_DIR/card"', zones: ['pay'], secretNames: ['card'], openOutput: true },
  purge: { command: 'printf purge', zones: ['pay'] },
  refund: { command: 'printf refund', zones: ['pay'] },
  export: { command: 'printf export', zones: ['pay'] },
}
type Name = keyof typeof JOBS

/** Submits each job, as a compromised server could, and prints the outputs by name. */
const SUBMIT_ALL = `import { setTimeout as sleep } from 'node:timers/promises'
import { call } from '../job-runner/admin-commands.js'
const ids = {}
for (const [name, job] of Object.entries(${JSON.stringify(JOBS)})) ids[name] = (await call('/submit', { ...job, zone: 'pay' })).id
const outputs = {}
for (const [name, id] of Object.entries(ids)) {
  while ((outputs[name] = (await call('/job', { id })).result?.output) === undefined) await sleep(100)
}
console.log(JSON.stringify(outputs))`

interface Year {
  readonly team: Team
  /** What the operators have decided. */
  readonly withdrawn: Set<Name>
  card: string
  server: Service
  worker: Service
}

async function withdraw({ team, withdrawn }: Pick<Year, 'team' | 'withdrawn'>, operator: string, name?: Name) {
  if (name !== undefined) withdrawn.add(name)
  const signed = Object.entries(JOBS).filter(([each]) => !withdrawn.has(each as Name))
  team.write(`${operator}/catalogue.json`, JSON.stringify(Object.fromEntries(signed)))
  await team.run(operator, 'operator sign')
}

async function seal(year: Year, operator: string, card: string): Promise<void> {
  year.card = card
  await year.team.run(operator, 'operator seal pay card', card)
}

async function publishThroughTimer(team: Team, operator: string, line = 'admin publish'): Promise<void> {
  team.copy(`${operator}/publication.json`, 'timer/publication.json')
  await team.run('timer', line)
}

async function createTimerKey(team: Team, operator: string): Promise<void> {
  await team.run(operator, 'operator timer')
  team.copy(`${operator}/timer.key`, 'timer/timer.key')
  rmSync(team.pathOf(`${operator}/timer.key`))
}

/** An older `trust/` must get through neither the laptop nor the timer's machine. */
async function expectStale(team: Team, operator: string): Promise<void> {
  await team.run(operator, 'operator seal pay card', 'sealed by an older directory')
  team.copy('timer/publication.json', 'kept/publication.json')
  team.copy(`${operator}/publication.json`, 'timer/publication.json')
  for (const machine of [operator, 'timer']) {
    const { status, stderr } = await team.attempt(machine, 'admin publish')
    expect([status, stderr]).toEqual([1, expect.stringContaining('PUBLICATION_BEHIND')])
  }
  team.copy('kept/publication.json', 'timer/publication.json')
}

async function restartServer(year: Year, whileDown: () => void): Promise<void> {
  await year.server.stop()
  whileDown()
  year.server = await year.team.startServer()
}

const EVENTS: Readonly<Record<number, (year: Year) => Promise<void>>> = {
  // Bob withdraws a job, and Alice goes on with her own copy.
  39: async (year) => {
    year.team.copy('alice/trust', 'bob/trust')
    await withdraw(year, 'bob', 'purge')
    await publishThroughTimer(year.team, 'bob')
    await expectStale(year.team, 'alice')
  },
  52: async (year) => {
    year.team.copy('bob/trust', 'alice/trust')
    await seal(year, 'alice', 'second')
    await publishThroughTimer(year.team, 'alice')
  },
  // The server returns to a backup from before a withdrawal and a new value.
  104: async (year) => {
    await restartServer(year, () => year.team.copy('server/data/server', 'backup/server'))
    await withdraw(year, 'alice', 'refund')
    await seal(year, 'alice', 'third')
    await publishThroughTimer(year.team, 'alice')
  },
  117: async (year) => {
    await restartServer(year, () => year.team.copy('backup/server', 'server/data/server'))
    await year.team.run('timer', 'admin publish')
  },
  // The laptop returns to a backup from before a withdrawal and a stolen worker.
  169: async (year) => {
    year.team.copy('alice/trust', 'backup/trust')
    await year.team.run('alice', 'operator remove-reader pay stolen')
    await withdraw(year, 'alice', 'export')
    await seal(year, 'alice', 'fourth')
    await publishThroughTimer(year.team, 'alice')
  },
  195: async ({ team }) => {
    team.copy('backup/trust', 'alice/trust')
    await expectStale(team, 'alice')
  },
  208: async (year) => {
    await year.team.run('alice', 'operator remove-reader pay stolen')
    await withdraw(year, 'alice')
    await seal(year, 'alice', 'fifth')
    await year.team.run('alice', 'operator rotate')
    await createTimerKey(year.team, 'alice')
    await publishThroughTimer(year.team, 'alice', 'admin publish replace')
  },
  // Bob replaces all keys while the worker is down.
  273: async (year) => {
    await year.worker.stop()
    year.team.copy('alice/trust', 'bob/trust')
    await year.team.run('bob', 'operator rotate')
    await createTimerKey(year.team, 'bob')
    await publishThroughTimer(year.team, 'bob')
    year.worker = await year.team.startWorker()
  },
  364: async ({ team }) => {
    await team.run('bob', 'operator renew root targets')
    await publishThroughTimer(team, 'bob')
    // Bob's laptop has not called the server for most of the year, so its certificate has expired.
    const { stderr } = await team.attempt('bob', 'admin expiry')
    expect(stderr).toMatch(/^IDENTITY_EXPIRED: .*`admin.ts token admin`.*JOIN_TOKEN/)
    await team.invite('bob')
    await team.run('bob', 'admin expiry')
  },
}

async function begin(team: Team): Promise<Year> {
  const server = await team.startServer()
  for (const machine of ['bob', 'timer']) await team.invite(machine)
  for (const line of ['init', 'zone pay', 'reader pay worker', 'reader pay stolen'])
    await team.run('alice', `operator ${line}`)
  await team.run('alice', 'operator seal pay card', 'first')
  const withdrawn = new Set<Name>()
  await withdraw({ team, withdrawn }, 'alice')
  await createTimerKey(team, 'alice')
  await publishThroughTimer(team, 'alice')
  team.copy('alice/reader-worker', 'worker/reader-worker')
  return { team, withdrawn, card: 'first', server, worker: await team.startWorker() }
}

async function expectOnlySignedJobs({ team, withdrawn, card, worker }: Year, when: string): Promise<void> {
  const expected: Record<string, unknown> = { show: card, purge: 'purge', refund: 'refund', export: 'export' }
  for (const name of withdrawn) expected[name] = expect.stringMatching(/^refused: WORK_REFUSED: .*NOT_SIGNED\n$/)
  expect(JSON.parse(await team.run('alice', 'submit-all')), `${when}\n${worker.log()}`).toEqual(expected)
}

/** Writes a further program and the clock into `examples`. */
export async function simulateYear(options: TeamOptions): Promise<void> {
  writeFileSync(join(options.examples, 'signed-jobs/submit-all.js'), SUBMIT_ALL)
  const clockFile = join(options.examples, 'clock')
  const moveClockTo = (day: number): void => {
    writeFileSync(`${clockFile}.next`, `+${day}d\n`)
    renameSync(`${clockFile}.next`, clockFile)
  }
  moveClockTo(0)
  const library = execFileSync(program('faketime'), ['-m', '-f', '+0', 'printenv', 'LD_PRELOAD'], { encoding: 'utf8' })
  const env = { LD_PRELOAD: library.trim(), FAKETIME_TIMESTAMP_FILE: clockFile }
  // Only the lasting processes must notice each move of the clock at once.
  const year = await begin(openTeam({ ...options, env, serviceEnv: { FAKETIME_NO_CACHE: '1' } }))

  for (let day = DAYS_BETWEEN_RENEWALS; day <= LAST_DAY; day += DAYS_BETWEEN_RENEWALS) {
    moveClockTo(day)
    const renewal = await year.team.attempt('timer', 'admin publish')
    expect(renewal, `day ${day}`).toEqual({ status: 0, stdout: '', stderr: '' })
    await EVENTS[day]?.(year)
    // The jobs run after each event, and again after the timer's next renewal.
    const isNearEvent = day in EVENTS || day - DAYS_BETWEEN_RENEWALS in EVENTS
    if (isNearEvent) await expectOnlySignedJobs(year, `day ${day}`)
  }
  expect([...year.withdrawn]).toEqual(['purge', 'refund', 'export'])
}

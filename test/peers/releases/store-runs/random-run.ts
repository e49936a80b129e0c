// One run: two servers make random calls on one database, and all that they do or see is noted.
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Store } from '@leastwise/identity/node'
import { Dice } from '../../../support/dice.ts'
import { FaultyDatabase, type Note, type Quality } from './faulty-database.ts'
import { sleep } from './simulation.ts'
import { type OpenSubject, type Release, SUBJECTS, type Subject, summarize } from './subjects.ts'

const STEPS = 30
const KEYS = ['a', 'b', 'c']
const HEALTHY: Quality = { callsPerFault: 2 ** 30, maxRecordBytes: Infinity, damagesRecords: false }

/** The number of the call in whose async context some code runs. */
const callNumbers = new AsyncLocalStorage<number>()

interface Server {
  readonly note: Note
  /** The database takes up to this long for each half of a call. */
  readonly latencyMs: number
  subject: Subject | null
  killer: AbortController
  /** Before so many further appends of this server, the other server writes first. */
  racesToLose: number
}

interface Run {
  readonly release: Release
  readonly dice: Dice
  readonly open: OpenSubject
  readonly database: FaultyDatabase
  readonly servers: readonly [Server, Server]
  readonly sizes: readonly number[]
  /** The newest key is first. */
  readonly unlockKeys: string[]
  readonly calls: Promise<void>[]
}

/** Makes a call, and notes its result. Of an error, it also notes whether the stack leads to the caller. */
async function callAsUser({ note }: Server, label: string, call: () => Promise<unknown>): Promise<void> {
  note(`calls ${label}`)
  try {
    note(`${label} returns ${summarize(await call())}`)
  } catch (error) {
    const { code, message, stack } = error as Error & { readonly code?: string }
    note(`${label} throws ${code}: ${message}; names its caller: ${stack?.includes('callAsUser')}`)
  }
}

function startCall({ calls }: Run, server: Server, label: string, call: (subject: Subject) => Promise<unknown>) {
  const { subject } = server
  const number = calls.length
  const ended = callNumbers.run(number, async () => {
    if (subject !== null) await callAsUser(server, `${label} (${number})`, async () => await call(subject))
  })
  calls.push(ended)
  return ended
}

function connect(run: Run, server: Server): Store {
  server.killer = new AbortController()
  const store = run.database.connect(server.note, server.latencyMs, server.killer.signal)
  const append: Store['append'] = async (name, index, record) => {
    if (server.racesToLose > 0) {
      server.racesToLose -= 1
      await startCall(run, run.servers[0], 'set first', async ({ set }) => await set('c', 1))
    }
    return await store.append(name, index, record)
  }
  return { ...store, append }
}

async function start(run: Run, server: Server): Promise<void> {
  const { release, open, unlockKeys } = run
  const store = connect(run, server)
  const keyOption =
    unlockKeys.length === 0 ? {} : { unlockKey: unlockKeys.length === 1 ? unlockKeys[0]! : unlockKeys.slice(0, 2) }
  const onEvent = (event: unknown): void => server.note(`event ${JSON.stringify(event)}`)
  await callAsUser(server, 'open', async () => {
    server.subject = await open(release, { store, onEvent, ...keyOption }, server.note)
  })
}

async function stop(run: Run, server: Server): Promise<void> {
  const closed = startCall(run, server, 'close', async (subject) => await subject.close())
  void startRandomCall(run, server)
  server.subject = null
  await closed
}

async function startRandomCall(run: Run, server: Server): Promise<void> {
  const { dice, sizes } = run
  const key = dice.pick(KEYS)
  const bytes = dice.pick(sizes)
  const others = Object.entries(server.subject?.others ?? {})
  if (dice.oneIn(10)) await startCall(run, server, `remove ${key}`, async ({ remove }) => await remove(key))
  else if (dice.oneIn(3) || others.length === 0)
    await startCall(run, server, `set ${key} to ${bytes} bytes`, async ({ set }) => await set(key, bytes))
  else await startCall(run, server, ...dice.pick(others))
}

/** Makes calls one after the other. Each comes a few promise jobs after a result, and so may just miss a write. */
async function makeCallsInSeries(run: Run, server: Server): Promise<void> {
  for (let count = 0; count < 4; count += 1) await startRandomCall(run, server)
}

function makeCallsOnBoth(run: Run): void {
  for (let count = run.dice.below(6); count >= 0; count -= 1)
    for (const server of run.servers) void startRandomCall(run, server)
}

function makeManyCallsAtOnce(run: Run, server: Server): void {
  const bytes = run.dice.pick([1, 1000])
  for (let count = 0; count < 130; count += 1)
    void startCall(run, server, 'set one of many', async ({ set }) => await set('b', bytes))
}

/** The second server tries a snapshot, while the first one writes without a gap. */
async function removeBesideBusyServer(run: Run): Promise<void> {
  const [busyServer, otherServer] = run.servers
  void startCall(run, otherServer, 'remove beside a busy server', async ({ remove }) => await remove('a'))
  for (let count = run.dice.pick([20, 20, 20, 200]); count > 0; count -= 1) {
    await startCall(run, busyServer, 'set busily', async ({ set }) => await set('c', 1))
    await sleep(otherServer.latencyMs / 5)
  }
}

async function loseRaces(run: Run): Promise<void> {
  const [, loser] = run.servers
  loser.racesToLose = run.dice.pick([1, 2, 5, 20, 170])
  await startCall(run, loser, 'remove after lost races', async ({ remove }) => await remove('a'))
  loser.racesToLose = run.dice.below(3)
}

const addUnlockKey = ({ unlockKeys, release }: Run): number => unlockKeys.unshift(release.tokens.generateUnlockKey())

async function changeKey(run: Run, server: Server): Promise<void> {
  const hasKey = run.unlockKeys.length > 0
  const returnsToFormerKey = run.unlockKeys.length > 1 && run.dice.oneIn(2)
  if (returnsToFormerKey) run.unlockKeys.unshift(run.unlockKeys[1]!)
  else addUnlockKey(run)
  if (hasKey && run.dice.oneIn(2)) await restart(run, server)
  else await lockWithNewestKey(run, server)
}

async function lockWithNewestKey(run: Run, server: Server): Promise<void> {
  const unlockKey = run.unlockKeys[0]!
  const lockingServers = run.dice.oneIn(3) ? [server] : run.servers
  await Promise.all(lockingServers.map((each) => startCall(run, each, 'lock', ({ lock }) => lock({ unlockKey }))))
}

async function restart(run: Run, server: Server): Promise<void> {
  if (run.dice.oneIn(2)) {
    server.note('is killed')
    server.killer.abort()
    void stop(run, server)
  } else await stop(run, server)
  await start(run, server)
}

async function silenceDatabase(run: Run): Promise<void> {
  run.database.silentUntil = performance.now() + run.dice.pick([1000, 45_000])
  for (let count = 0; count < 3; count += 1) {
    makeCallsOnBoth(run)
    await sleep(16_000)
  }
}

async function setLargeValue(run: Run, server: Server): Promise<void> {
  await startCall(run, server, 'set a large value', async ({ set }) => await set('a', 300_000))
}

/** Lets the servers meet a damage. If the state no longer opens, they begin again with an empty database. */
async function recover(run: Run, server: Server): Promise<void> {
  await Promise.all(run.servers.map((each) => makeCallsInSeries(run, each)))
  await restart(run, server)
  if (server.subject !== null) return
  run.database.records = []
  await Promise.all(run.servers.map((each) => restart(run, each)))
}

async function damageNextCall(run: Run, server: Server): Promise<void> {
  run.database.nextFault = run.dice.pick(['cut', 'cut-and-sent-twice', 'garbled'] as const)
  if (run.dice.oneIn(3)) await changeKey(run, server)
  else await setLargeValue(run, server)
  await recover(run, server)
}

/** The accidents of an administrator: an old backup, lost records, or the records of another cluster. */
async function loseRecords(run: Run, server: Server): Promise<void> {
  const { database, dice } = run
  const accident = dice.pick(['backup', 'start', 'both ends', 'other state'])
  if (dice.oneIn(2)) await setLargeValue(run, server)
  server.note(`accident: ${accident}`)
  if (accident === 'backup') database.records = database.records.slice(0, -1)
  else if (accident === 'start') database.records = database.records.slice(-1 - dice.below(2))
  else if (accident === 'both ends') database.records = database.records.slice(1, 2 + dice.below(2))
  else await replaceState(run)
  await recover(run, server)
}

/** Gives the database another state, whose records all come after those that the servers know. */
async function replaceState(run: Run): Promise<void> {
  const lastIndex = run.database.records.at(-1)?.index ?? 0
  const otherRun = { ...run, database: new FaultyDatabase(run.dice, HEALTHY) }
  const server: Server = { ...run.servers[0], note: () => undefined, latencyMs: 0, subject: null }
  await start(otherRun, server)
  for (let index = 0; index <= lastIndex; index += 1) await server.subject?.set('a', 1)
  await server.subject?.remove('a')
  await server.subject?.close()
  run.database.records = otherRun.database.records
}

async function takeStep(run: Run): Promise<void> {
  const { dice, database } = run
  const server = dice.pick(run.servers)
  if (server.subject === null) await start(run, server)
  else if (dice.oneIn(12)) await restart(run, server)
  else if (dice.oneIn(20)) await changeKey(run, server)
  else if (dice.oneIn(50)) await silenceDatabase(run)
  else if (dice.oneIn(50)) makeManyCallsAtOnce(run, server)
  else if (dice.oneIn(40)) await removeBesideBusyServer(run)
  else if (dice.oneIn(40)) await loseRaces(run)
  else if (database.quality.damagesRecords && dice.oneIn(10)) await damageNextCall(run, server)
  else if (database.quality.damagesRecords && dice.oneIn(15)) await loseRecords(run, server)
  else if (dice.oneIn(3)) await Promise.all(run.servers.map((each) => makeCallsInSeries(run, each)))
  else makeCallsOnBoth(run)
  await sleep(dice.pick([0, 3, 50, 500, 3000]))
  for (const { note, subject } of run.servers) note(`has ${subject?.describe()}`)
}

function createRun(release: Release, seed: number, note: Note): Run {
  const dice = new Dice(seed, 0)
  const subjects = Object.entries(SUBJECTS)
  const [subjectName, open] = subjects[seed % subjects.length]!
  const quality = {
    callsPerFault: dice.pick([6, 20, 100, HEALTHY.callsPerFault]),
    maxRecordBytes: dice.pick([270_000, 270_000, 50_000, Infinity]),
    damagesRecords: dice.oneIn(3),
  }
  const serverNamed = (name: string, latencyMs: number): Server => ({
    latencyMs,
    note: (line) => note(`${name} in call ${callNumbers.getStore() ?? 'none'}: ${line}`),
    subject: null,
    killer: new AbortController(),
    racesToLose: 0,
  })
  note(`${subjectName}, ${JSON.stringify(quality)}`)
  return {
    release,
    dice,
    open,
    database: new FaultyDatabase(new Dice(seed, 1), quality),
    servers: [serverNamed('A', 4), serverNamed('B', dice.pick([4, 20, 300]))],
    sizes: dice.pick([
      [1, 100, 5000],
      [1, 5000, 20_000, 40_000],
      [1, 1, 5000, 100_000, 140_000],
      [1, 1, 1, 5000, 300_000],
    ]),
    unlockKeys: [],
    calls: [],
  }
}

export async function runRandomCalls(release: Release, seed: number, note: Note): Promise<void> {
  const run = createRun(release, seed, note)
  const { database, servers } = run
  if (!run.dice.oneIn(4)) addUnlockKey(run)
  await Promise.all(servers.map((server) => start(run, server)))
  for (let step = 0; step < STEPS; step += 1) await takeStep(run)
  await Promise.all(servers.map((server) => stop(run, server)))
  await Promise.all(run.calls)

  database.quality = HEALTHY
  await start(run, servers[0])
  note(`the state at the end: ${servers[0].subject?.describe()}`)
  await stop(run, servers[0])
  for (const record of database.describeRecords()) note(`stored: ${record}`)
}

// Runs a random workload on servers that share one database, injects faults, and judges the results.
import { writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { generateUnlockKey } from 'leastwise/tokens/node'
import type { Database, Faults } from './databases.ts'
import { createDice, type Dice } from './dice.ts'
import { type FaultyProxy, openFaultyProxy } from './faulty-proxy.ts'
import { judge, type Verdict } from './judge.ts'
import { type Run, type Send, type Server, superviseServer } from './servers.ts'
import { createWorkload, READER } from './workload.ts'

const CLIENTS = 12
/** A run with this many calls starts with so many nodes that the store refuses a whole snapshot of the CA. */
const [LONG_RUN_CALLS, NODES_OF_LONG_RUN] = [2000, 240]
/** The storage of a block may have this many times its state, and the bytes of some large records more. */
const [MAX_GROWTH, SPARE_BYTES] = [4, 1_000_000]

interface Settings {
  readonly seed: number
  /** The run goes on until each fault has occurred, and this many calls have succeeded. */
  readonly calls: number
  /** A run with the planted bug has no faults. */
  readonly hasPlantedBug?: boolean
}

const onEach = async (servers: readonly Server[], ...request: Parameters<Send>) =>
  await Promise.all(servers.map(async ({ insist }) => await insist(...request)))

async function lockAll(servers: readonly Server[], { keys, violations }: Run): Promise<void> {
  for (const { code } of await onEach(servers, null, 'lock', keys[0]))
    if (code !== undefined) violations.add(`lock gives ${code}`)
}

function faultsOf(
  servers: readonly Server[],
  proxies: readonly FaultyProxy[],
  run: Run,
  { below, pick }: Dice,
): Faults {
  const inProxy = (fault: FaultyProxy['fault']) => async () => {
    const proxy = pick(proxies)
    proxy.fault = fault
    await pause(300 + below(2500))
    proxy.fault = null
  }
  return {
    kill: async () => await pick(servers).kill(),
    stop: async () => {
      const { signal } = pick(servers)
      signal('SIGSTOP')
      await pause(300 + below(2500))
      signal('SIGCONT')
    },
    late: async () => await pick(servers).insist(null, 'delayAppends', 8),
    lock: async () => {
      run.keys.unshift(generateUnlockKey())
      await Promise.all([lockAll(servers, run), below(2) === 0 && pause(below(100)).then(pick(servers).kill)])
    },
    rotate: async () => {
      await pick(servers).insist(null, 'finish')
      await pick(servers).insist(null, 'rotate')
    },
    ...(proxies.length > 0 && { drop: inProxy('drop'), delay: inProxy('delay') }),
  }
}

/** Without faults, each block of each server must take a change again. */
async function checkRecovery(servers: readonly Server[], { violations, tick }: Run): Promise<void> {
  for (const [at, { insist }] of servers.entries()) {
    await insist(null, 'delayAppends', 0)
    const changes = [
      insist(null, 'put', 'fixed', 'fixed'),
      insist(null, 'create'),
      insist(null, 'evict', `${at}`.repeat(25)),
      insist('journal', 'tail').then(async () => await insist('journal', 'append', tick(), 0)),
    ]
    for (const { name, code } of await Promise.all(changes))
      if (code !== undefined) violations.add(`${name} gives ${code} after the faults`)
  }
}

/** Each server writes in turn, and all read after it. The random calls may never read at a server that lags behind. */
async function readAfterEachWrite(servers: readonly Server[], { tick }: Run): Promise<void> {
  const key = 'secret-last'
  for (const { insist } of servers) {
    await insist(key, 'put', key, `value ${tick()}`)
    await onEach(servers, key, 'read', READER, key)
  }
}

/** The last root is stored, the former unlock key opens nothing, and the storage has stayed bounded. */
async function checkStorage(servers: readonly Server[], run: Run, formerKey: string | undefined): Promise<void> {
  const ask = async <Item>(name: string, ...args: unknown[]): Promise<Item[]> =>
    (await servers[0]!.insist(null, name, ...args)).value as Item[]
  const root = run.history.findLast(({ name }) => name === 'rotate')?.value
  if (root !== undefined && !(await ask('roots')).includes(root)) run.violations.add('an acknowledged root is lost')
  for (const name of formerKey === undefined ? [] : await ask<string>('blocksThatOpen', formerKey))
    run.violations.add(`a former unlock key opens ${name}`)
  const grown = await ask<number>('sizes')
  await lockAll(servers, run)
  for (const [at, least] of (await ask<number>('sizes')).entries())
    if (grown[at]! > MAX_GROWTH * least + SPARE_BYTES) run.violations.add(`${grown[at]} bytes hold a state of ${least}`)
}

export async function checkHistory(
  { url, drivers, processes = 3, hasProxy = false, faults: databaseFaults }: Database,
  { seed, calls, hasPlantedBug = false }: Settings,
): Promise<Verdict & { readonly summary: string }> {
  const [dice, faultDice] = [createDice(2 * seed), createDice(2 * seed + 1)]
  let [ticks, succeeded, injected, isOver] = [0, 0, 0, false]
  const run: Run = { history: [], violations: new Set(), keys: [generateUnlockKey()], tick: () => (ticks += 1) }
  const urls = Array.from({ length: processes }, () => url)
  const proxies = hasProxy ? await Promise.all(urls.map(async () => await openFaultyProxy(url, dice))) : []
  const servers = urls.map((_, at) => superviseServer({ url: proxies[at]?.url ?? url, drivers, hasPlantedBug }, run))
  await onEach(servers, null, 'sign', READER)
  await onEach(servers, null, 'put', 'fixed', 'fixed')
  const ids = Array.from({ length: calls < LONG_RUN_CALLS ? 0 : NODES_OF_LONG_RUN }, (_, at) =>
    `${at}`.padStart(25, 's'),
  )
  await Promise.all(ids.map(async (id) => await servers[0]!.insist(null, 'sign', id)))

  const callAny: Send = async (...request) => {
    while (!servers.some(({ isOpen }) => isOpen())) await servers[0]!.insist(null, 'roots')
    const done = await dice.pick(servers.filter(({ isOpen }) => isOpen())).call(...request)
    if (done.code === undefined) succeeded += 1
    if (done.end === Infinity) await pause(200)
    return done
  }
  const { step, probes } = createWorkload(callAny, run.tick, dice)
  const work = async (): Promise<void> => {
    while (!isOver) {
      await step()
      await pause(dice.below(10))
    }
  }
  const faults = hasPlantedBug ? {} : { ...faultsOf(servers, proxies, run, faultDice), ...databaseFaults }
  const inject = async (): Promise<void> => {
    while (succeeded < calls) {
      await pause(100)
      for (const left = Object.values(faults); left.length > 0; injected += 1) {
        await pause(faultDice.below(1200))
        await left.splice(faultDice.below(left.length), 1)[0]!(faultDice)
        await faultDice.pick(servers).insist(null, 'roots')
      }
    }
  }
  await Promise.all([inject().finally(() => (isOver = true)), ...Array.from({ length: CLIENTS }, work)])

  await checkRecovery(servers, run)
  await readAfterEachWrite(servers, run)
  // All servers restart with the last key alone, and each item is read once more.
  const [formerKey] = run.keys.splice(1)
  await Promise.all(servers.map(async ({ kill }) => await kill()))
  await Promise.all([...probes].map(async ([key, request]) => await dice.pick(servers).insist(key, ...request)))
  const events = (await servers[0]!.insist(null, 'events')).value as unknown[]
  await checkStorage(servers, run, formerKey)

  const file = process.env['HISTORY_FILE']
  if (file !== undefined) writeFileSync(file, run.history.map((call) => `${JSON.stringify(call)}\n`).join(''))
  const { violations, keys, undecided } = judge(run.history, events)
  const unknown = run.history.filter(({ end }) => end === Infinity).length
  const summary = `${run.history.length} calls, ${unknown} unknown outcomes, ${injected} faults, ${keys} keys, ${undecided} undecided`
  return { violations: [...run.violations, ...violations], keys, undecided, summary }
}

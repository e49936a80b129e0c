// Adds the measured costs up to one day of a fleet. Its certificates last an hour, each worker runs 50 tasks, and the
// server restarts once.

import type { Cost } from '../blocks/compare.ts'
import { summarize } from '../harness.ts'
import { type Row, valueRow } from '../row.ts'

export const DAY_MS = 86_400_000
const TASKS = 50
/** Such a certificate is backdated by 15 minutes. On average, it is renewed after 65 % of its 75 minutes. */
const MINUTES_TO_RENEWAL = 0.65 * 75 - 15
const RENEWALS = DAY_MS / (MINUTES_TO_RENEWAL * 60_000)
/** Our workers renew between two polls, which is a minute earlier on average. */
const EARLY_RENEWALS = DAY_MS / ((MINUTES_TO_RENEWAL - 1) * 60_000)
/** No poll ends in time for this part of their renewals. Each of those needs a connection of its own. */
const PART_BESIDE_POLL = 1 / 20

/** The CPU time of each side for one worker. Vault is the last side. */
export interface WorkerCosts {
  readonly idleDay: readonly Cost[]
  readonly renewal: readonly Cost[]
  readonly connection: readonly Cost[]
  readonly task: readonly Cost[]
  readonly restart: readonly Cost[]
}

type PartsOfDay = Readonly<Record<string, number> & { waiting: number }>

/** Returns the CPU seconds of one side's day, by their cause. */
function partsOfDay(costs: WorkerCosts, sideName: string, workerCount: number): PartsOfDay {
  const secondsOf = (kind: keyof WorkerCosts): number => {
    const { ms } = costs[kind].find(({ name }) => name === sideName)!
    return (summarize(ms).median * workerCount) / 1000
  }
  const isVault = sideName === 'Vault'
  const renewalSeconds = isVault
    ? RENEWALS * secondsOf('renewal')
    : EARLY_RENEWALS * (secondsOf('renewal') + PART_BESIDE_POLL * secondsOf('connection'))
  // After its own renewal, our server closes each connection. Vault keeps its connections.
  const reconnections = isVault ? 0 : RENEWALS
  return {
    waiting: secondsOf('idleDay'),
    "the workers' renewals": renewalSeconds,
    "new connections after the server's renewals": reconnections * secondsOf('connection'),
    tasks: TASKS * secondsOf('task'),
    'a restart': secondsOf('restart'),
  }
}

const totalOf = (parts: PartsOfDay): number => Object.values(parts).reduce((sum, seconds) => sum + seconds)

/** Most of Vault's day is a poll that we have assumed, so the rest gets a row of its own. */
const workOf = (parts: PartsOfDay): number => totalOf(parts) - parts.waiting

/** Yields the parts of each side's day, and that day as a share of Vault's. */
export function* dayRows(costs: WorkerCosts, workerCount: number): Generator<Row, void, void> {
  const ofVault = partsOfDay(costs, 'Vault', workerCount)
  for (const { name } of costs.idleDay) {
    const job = `a day of ${workerCount} workers, ${name}`
    const parts = partsOfDay(costs, name, workerCount)
    for (const [cause, seconds] of Object.entries(parts)) yield valueRow(job, cause, seconds, 'CPU s')
    if (name === 'Vault') continue
    yield valueRow(job, 'Vault', totalOf(parts) / totalOf(ofVault), 'of it')
    const atMost = name === costs.idleDay[0]?.name ? 1 : undefined
    yield valueRow(`${job}, without its waiting`, 'Vault', workOf(parts) / workOf(ofVault), 'of it', atMost)
  }
}

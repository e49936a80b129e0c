// Adds the measured costs up to one day of a fleet. Its certificates last an hour, each worker runs 50 tasks, and the
// server restarts once.

import type { Cost } from '../blocks/compare.ts'
import { summarize } from '../harness.ts'
import { type Row, valueRow } from '../row.ts'

export const DAY_MS = 86_400_000
const TASKS = 50
/** Such a certificate is backdated by 15 minutes. On average, it is renewed after 65 % of its 75 minutes. */
const RENEWALS = DAY_MS / ((0.65 * 75 - 15) * 60_000)

/** The CPU time of each side for one worker. Vault is the last side. */
export interface WorkerCosts {
  readonly idleDay: readonly Cost[]
  readonly renewal: readonly Cost[]
  readonly connection: readonly Cost[]
  readonly task: readonly Cost[]
  readonly restart: readonly Cost[]
}

/** Returns the CPU seconds of one side's day, by their cause. */
function partsOfDay(costs: WorkerCosts, sideName: string, workerCount: number): Readonly<Record<string, number>> {
  const secondsOf = (kind: keyof WorkerCosts): number => {
    const { ms } = costs[kind].find(({ name }) => name === sideName)!
    return (summarize(ms).median * workerCount) / 1000
  }
  // After its own renewal, our server closes each connection. Vault keeps its connections.
  const reconnections = sideName === 'Vault' ? 0 : RENEWALS
  return {
    waiting: secondsOf('idleDay'),
    "the workers' renewals": RENEWALS * secondsOf('renewal'),
    "new connections after the server's renewals": reconnections * secondsOf('connection'),
    tasks: TASKS * secondsOf('task'),
    'a restart': secondsOf('restart'),
  }
}

const totalOf = (parts: Readonly<Record<string, number>>): number =>
  Object.values(parts).reduce((sum, seconds) => sum + seconds)

/** Yields the parts of each side's day, and that day as a share of Vault's. */
export function* dayRows(costs: WorkerCosts, workerCount: number): Generator<Row, void, void> {
  const vaultSeconds = totalOf(partsOfDay(costs, 'Vault', workerCount))
  for (const { name } of costs.idleDay) {
    const job = `a day of ${workerCount} workers, ${name}`
    const parts = partsOfDay(costs, name, workerCount)
    for (const [cause, seconds] of Object.entries(parts)) yield valueRow(job, cause, seconds, 'CPU s')
    if (name !== 'Vault') yield valueRow(job, 'Vault', totalOf(parts) / vaultSeconds, 'of it')
  }
}

// What happens to a team in a quarter: a restore, a machine that is off for a fortnight, and a root rotation.
//
// The clock moves in steps of days, as if all machines were suspended meanwhile. A short certificate expires in each such
// step, and its node returns. Between the backup and the restore, the steps are shorter than a lifetime.
import { expect } from 'vitest'
import type { Process, Site } from './site.ts'

export const HOUR_MS = 3_600_000
export const DAY_MS = 24 * HOUR_MS
/** For this long after its certificate's end, a worker returns without a token. */
const GRACE_MS = 7 * DAY_MS
const FORTNIGHT_MS = 14 * DAY_MS
const QUARTER_MS = 92 * DAY_MS
/** The signatures of signed jobs last 14 days. */
const LONGEST_STEP_MS = 13 * DAY_MS

export type Machine = 'steady' | 'resting' | 'stolen'

/** One example, with the steps that its README gives. Its server runs at first. */
export interface Deployment {
  readonly stopServer: () => Promise<void>
  /** Starts a machine with a new token, and waits until it has joined. */
  readonly join: (machine: Machine) => Promise<Process>
  /** Starts a machine without a token. */
  readonly restart: (machine: Machine) => Process
  readonly remove: (machine: Machine) => Promise<void>
  /** Waits until a program on the machine has read the newest secret. */
  readonly expectWork: (machine: Machine) => Promise<void>
  readonly backUp: () => Promise<void> | void
  /** Restores and repairs the state of the stopped server, and starts it. `removed` was removed since the backup. */
  readonly restore: (removed: Machine) => Promise<void>
  /** Rotates the root, and waits for the end. */
  readonly rotateRoot: () => Promise<void>
}

interface Quarter {
  readonly site: Site
  readonly deployment: Deployment
  readonly lifetimeMs: number
  readonly running: Map<Machine, Process>
}

async function expectWork({ deployment, running }: Quarter): Promise<void> {
  for (const machine of running.keys()) await deployment.expectWork(machine)
}

async function turnOff({ running }: Quarter, machine: Machine): Promise<void> {
  await running.get(machine)!.stop()
  running.delete(machine)
}

/** Moves the clock, and expects work after each step. */
async function pass(quarter: Quarter, ms: number, longestStepMs?: number): Promise<void> {
  const stepMs = longestStepMs ?? (quarter.lifetimeMs < FORTNIGHT_MS ? GRACE_MS - HOUR_MS : LONGEST_STEP_MS)
  for (let leftMs = ms; leftMs > 0; leftMs -= stepMs) {
    quarter.site.advance(Math.min(stepMs, leftMs))
    await expectWork(quarter)
  }
}

async function expectRefusal({ site, deployment }: Quarter, machine: Machine, reason: RegExp): Promise<void> {
  const refused = deployment.restart(machine)
  await site.until(`the refusal of ${machine}`, refused.hasEnded)
  expect(refused.output()).toMatch(reason)
}

/** The backup is as old as the manual allows: five lifetimes, and at most a week. */
async function restoreOldBackup(quarter: Quarter): Promise<void> {
  const { site, deployment, lifetimeMs } = quarter
  // Each node renews within 80 % of its lifetime.
  const stepMs = 0.85 * lifetimeMs
  await (await deployment.join('stolen')).stop()
  await deployment.backUp()
  await deployment.remove('stolen')
  await pass(quarter, Math.min(5 * lifetimeMs, 7 * DAY_MS), stepMs)

  await deployment.stopServer()
  site.advance(2 * HOUR_MS)
  await deployment.restore('stolen')
  await expectWork(quarter)
  await expectRefusal(quarter, 'stolen', /evicted|removed/)
  // Until a node has renewed, its week of grace counts from the end of its certificate in the backup.
  if (lifetimeMs < GRACE_MS) await pass(quarter, stepMs)
}

async function restForFortnight(quarter: Quarter): Promise<void> {
  const { deployment, lifetimeMs, running } = quarter
  await turnOff(quarter, 'resting')
  await pass(quarter, FORTNIGHT_MS)
  const needsToken = lifetimeMs + GRACE_MS < FORTNIGHT_MS
  if (needsToken) await expectRefusal(quarter, 'resting', /new join token|new install command/)
  running.set('resting', needsToken ? await deployment.join('resting') : deployment.restart('resting'))
  await expectWork(quarter)
}

export async function simulateQuarter(site: Site, deployment: Deployment, lifetimeMs: number): Promise<void> {
  const quarter: Quarter = { site, deployment, lifetimeMs, running: new Map() }
  for (const machine of ['steady', 'resting'] as const) quarter.running.set(machine, await deployment.join(machine))
  await expectWork(quarter)

  await pass(quarter, 13 * DAY_MS)
  await restoreOldBackup(quarter)
  await restForFortnight(quarter)
  await deployment.rotateRoot()
  await expectWork(quarter)

  // One machine is enough from here on, and saves time.
  await turnOff(quarter, 'resting')
  await pass(quarter, QUARTER_MS - site.elapsedMs())
}

import { cause, type FaultName, type Plan } from './faults.ts'
import { type Fleet, HOUR_MS, type Shape } from './fleet.ts'

/** One round of faults. It resolves when they have stopped. */
export type Round = (fleet: Fleet) => Promise<void>

const [MINUTE_MS, DAY_MS] = [60_000, 24 * HOUR_MS]

/** In a cluster, the first node is the worker, and the second one asks for tokens by itself. */
const MEMBERS = {
  manager: ({ managers }: Fleet) => managers[0]!,
  first: ({ nodes }: Fleet) => nodes[0]!,
  second: ({ nodes }: Fleet) => nodes[1]!,
  last: ({ nodes }: Fleet) => nodes.at(-1)!,
}

const round =
  (name: FaultName, on: keyof typeof MEMBERS, plan: Plan = {}): Round =>
  async (fleet) =>
    await cause(fleet, name, { ms: 12_000, renews: false, restarts: false, ...plan, on: MEMBERS[on](fleet) })

const together =
  (...rounds: Round[]): Round =>
  async (fleet) => {
    await Promise.all(rounds.map(async (each) => await each(fleet)))
  }

/** The manager's clock is ahead for two minutes, in which the worker renews and gets a new session. */
const managerAhead = (clockErrorMs: number): Round =>
  round('clockStep', 'manager', { clockErrorMs, ms: 2 * MINUTE_MS, renews: true })

const managerAheadUntilRestart: Round = async (fleet) => {
  await managerAhead(2 * HOUR_MS)(fleet)
  await fleet.start(MEMBERS.manager(fleet))
}

/** The node has only its own disk to tell it of the evictions. */
const restartWithoutManager = together(
  round('lostAnswers', 'first', { ms: 20_000, loss: { from: 1, isSilent: false } }),
  round('kill', 'first', { ms: 1000, changesUntilKill: 1 }),
)

/** The nodes hold a list with a higher number and a later expiry than the next list of the restored CA would have. */
const restoreAfterLaterList: Round = async (fleet) => {
  // The operator does not repeat these evictions.
  for (const letter of 'abcd') await fleet.world.call(MEMBERS.manager(fleet).machine, 'evict', letter.repeat(25))
  // Each node asks for a list within this time.
  await round('clockStep', 'manager', { clockErrorMs: 4 * MINUTE_MS, ms: 65_000 })(fleet)
  await round('restoreManager', 'manager')(fleet)
}

/** A renewal is overdue, and its answers are lost. A program of the blocks tries more often than a CA would sign. */
const lateRenewalWithoutAnswers: Round = async (fleet) => {
  await round('suspendAll', 'manager', { ms: 46 * MINUTE_MS })(fleet)
  const insist: Round = async ({ world, shape, nodes }) => {
    if (shape.kind === 'blocks')
      for (let count = 0; count < 20; count += 1) await world.call(nodes[0]!.machine, 'renew')
  }
  await together(round('lostAnswers', 'first', { ms: MINUTE_MS, loss: { from: 2, isSilent: false } }), insist)(fleet)
}

/**
 * A round of each fault, in an order in which each one can hurt: a thief attacks from the start, the backup is outdated
 * before the restore, and a renewal fails just before the quiet hour.
 */
export function scriptOf({ kind, managers }: Shape): Round[] {
  const ifSingle = (...rounds: Round[]): Round[] => (managers === 1 ? rounds : [])
  return [
    together(round('snapshot', 'first'), round('snapshot', 'last')),
    round('restoreNode', 'last'),
    round('theftAndEviction', 'last', { ms: 2000 }),
    ...ifSingle(restartWithoutManager),
    ...(kind === 'blocks' ? [round('outage', 'manager')] : []),
    ...(kind === 'blocks' ? ifSingle(restoreAfterLaterList, round('theftAndEviction', 'first', { ms: 2000 })) : []),
    round('bootWithWrongClock', 'manager', { clockErrorMs: 30 * DAY_MS }),
    ...ifSingle(round('restoreManager', 'manager'), round('theftAndEviction', 'second', { ms: 2000 })),
    together(async (fleet) => fleet.stopThieves(), round('copy', 'second')),
    managerAhead(10 * MINUTE_MS),
    // Once after its start, a manager renews a certificate that lasts too long. So only the second step can hurt.
    ...(kind === 'cluster'
      ? ifSingle(managerAhead(2 * HOUR_MS), managerAhead(2 * HOUR_MS), managerAheadUntilRestart)
      : []),
    round('fullDisk', 'manager', { renews: true }),
    round('kill', 'first', { renews: true, changesUntilKill: 3, ms: 2000 }),
    round('sleep', 'first', { ms: 2 * MINUTE_MS }),
    together(round('clockStep', 'last', { clockErrorMs: 2 * HOUR_MS }), round('rotateRoot', 'manager')),
    round('suspendAll', 'manager', { ms: 2 * DAY_MS }),
    lateRenewalWithoutAnswers,
  ]
}

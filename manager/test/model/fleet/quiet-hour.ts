import { type Fleet, HOUR_MS, type Member } from './fleet.ts'
import { probe } from './laws.ts'
import { EPOCH } from './machine.ts'

/** A certificate states its expiry in whole seconds. */
const MARGIN_MS = 2000
/** Each poll of a node with a transport of its own costs a handshake. */
const POLL_MS = 300_000

/** When the certificate that a member's server presents expires, as a time of the run. */
async function expiryOf({ world, outsider }: Fleet, { machine }: Member): Promise<number> {
  const { value, failure } = await world.call<number>(outsider, 'expiryOf', machine.address)
  if (failure !== undefined) world.fail('recovery', `${machine.name} presents no certificate: ${failure.code}`)
  return (value ?? Infinity) - EPOCH
}

/** Looks at a member's certificate just before each expiry. */
async function watchRenewals(fleet: Fleet, member: Member, until: number): Promise<void> {
  const { world } = fleet
  for (let expiry = await expiryOf(fleet, member); expiry - MARGIN_MS <= until;) {
    await world.sleep(Math.max(0, expiry - MARGIN_MS - world.now))
    const next = await expiryOf(fleet, member)
    world.check('renewal', next > expiry, `${member.machine.name} has not renewed its certificate before the expiry`)
    expiry = next
  }
}

async function watchCalls(fleet: Fleet): Promise<void> {
  await fleet.world.sleep(HOUR_MS)
  const [problem] = await probe(fleet)
  if (problem !== undefined) fleet.world.fail('recovery', `after the quiet hour: ${problem}`)
}

/** An hour without faults and without an operator. It outlasts each certificate from the time of the faults. */
export async function quietHour(fleet: Fleet): Promise<void> {
  const { world } = fleet
  const until = world.now + HOUR_MS
  world.note('operator', 'leaves for an hour')
  fleet.stopThieves()
  if (fleet.shape.kind === 'blocks')
    for (const { machine } of fleet.nodes) await world.call(machine, 'pollEvery', POLL_MS)
  await Promise.all([watchCalls(fleet), ...fleet.members.map(async (one) => await watchRenewals(fleet, one, until))])
}

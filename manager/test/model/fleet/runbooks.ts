// What the manual asks of the operator of the blocks after a theft. The operator knows only what was stolen, and what
// the servers and its own machines say.
import type { CaNode } from 'leastwise/identity/node'
import type { TokenRecord } from 'leastwise/tokens'
import type { Fleet } from './fleet.ts'

/** A node asks for a list each minute. */
const POLL_MS = 65_000
const [RETRY_MS, MOST_ATTEMPTS] = [10_000, 30]

/** Repeats a call until a manager has answered it. */
export async function operate<Value>(fleet: Fleet, name: string, ...given: unknown[]): Promise<Value> {
  for (let attempt = 1; ; attempt += 1) {
    const { value, failure } = await fleet.world.call<Value>(fleet.anyManager().machine, name, ...given)
    if (failure === undefined) return value
    if (attempt === MOST_ATTEMPTS) fleet.world.fail('recovery', `${name} keeps failing with ${failure.code}`)
    await fleet.world.sleep(RETRY_MS)
  }
}

/** Evicts the nodes that match. A real machine among them will join again with an empty directory. */
export async function evictEach(fleet: Fleet, matches: (node: CaNode) => boolean): Promise<void> {
  for (const { nodeId } of (await operate<CaNode[]>(fleet, 'ca.nodes')).filter(matches)) {
    fleet.stolen.add(nodeId)
    await operate(fleet, 'evict', nodeId)
    fleet.evicted.add(nodeId)
    fleet.world.note('operator', `evicts ${nodeId}`)
    const member = fleet.members.find((each) => each.nodeId === nodeId)
    if (member === undefined) continue
    fleet.world.kill(member.machine)
    member.end = { code: 'evicted' }
  }
}

export async function revokeTokens(fleet: Fleet): Promise<void> {
  for (const { id, state } of await operate<TokenRecord[]>(fleet, 'tokens.list'))
    if (state !== 'revoked') await operate(fleet, 'tokens.revoke', id)
  fleet.world.note('operator', 'has revoked all tokens')
}

export async function startRotation(fleet: Fleet, options: { readonly exposed: boolean }): Promise<void> {
  fleet.rotations += 1
  await operate(fleet, 'rotateRoot', options)
  fleet.world.note('operator', `rotates the root with ${JSON.stringify(options)}`)
}

/** Waits for the end of a rotation, and evicts the nodes that delay it for long. */
export async function endRotation(fleet: Fleet): Promise<void> {
  for (let polls = 0; await operate<boolean>(fleet, 'isRotating'); polls += 1) {
    fleet.world.check('recovery', polls < 10, 'the root rotation does not end')
    if (polls >= 3) await evictEach(fleet, ({ delaysRotation }) => delaysRotation)
    await fleet.world.sleep(POLL_MS)
  }
  await fleet.world.sleep(POLL_MS)
}

/** Asks each machine for its roots, and evicts each node whose machine does not have the new root alone. */
export async function evictUnchecked(fleet: Fleet): Promise<void> {
  const [root, checked] = [await operate<string>(fleet, 'root'), new Set<string>()]
  for (const { machine, nodeId } of fleet.members)
    if ((await fleet.world.call(machine, 'trustBundle')).value === root) checked.add(nodeId)
  await evictEach(fleet, ({ nodeId }) => !checked.has(nodeId))
}

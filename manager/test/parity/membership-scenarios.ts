// The scenarios of admission, renewal, return after expiry, and root rotation.

import { copyData } from '../../../test/support/copy-data.ts'
import { DAY, eventually, HOUR, LIFETIME_MS, MINUTE, type Side } from './side.ts'
import { codeOf, deliver, describeReturn, join, memberOf, refusalOf, type Scenario } from './steps.ts'

export const admission: readonly Scenario[] = [
  {
    situation: 'Two machines have one single-use token.',
    outcome: 'the second is refused, and the members are in: pay',
    run: async (side) => {
      const { token } = await side.createToken({ zone: 'pay' })
      await side.start('first', token)
      const second = await refusalOf(side.start('second', token), 'TOKEN_EXHAUSTED', 'JOIN_TOKEN_REJECTED')
      return `the second is ${second}, and the members are in: ${(await side.workers()).map(({ zone }) => zone).join()}`
    },
  },
  {
    situation: 'A token has expired, or is revoked.',
    lastsMs: 2 * MINUTE,
    run: async (side) => {
      const [expired, revoked] = [await side.createToken({ lifetimeMs: MINUTE }), await side.createToken()]
      await side.revokeToken(revoked.id)
      await side.pass(2 * MINUTE)
      const codes = [await codeOf(side.start('a', expired.token)), await codeOf(side.start('b', revoked.token))]
      return [...new Set(codes)].join(' or ')
    },
  },
  {
    situation: "A worker has a manager's token.",
    run: async (side) => {
      const { id, token } = await side.createToken({ role: 'manager' })
      const result = await refusalOf(side.start('a', token), 'TOKEN_WRONG_ROLE', 'ROLE_NOT_GRANTED')
      return `${result}, and the token is ${side.usesOf(id) === 0 ? 'unused' : 'spent'}`
    },
  },
  {
    situation: 'An evicted worker restarts with a new token.',
    run: async (side) => {
      const first = await join(side, 'a')
      const id = first.id()
      await side.evict(id)
      await eventually(side, 'the eviction', first.isEvicted)
      await first.stop()
      const second = await join(side, 'a')
      await eventually(side, 'a new id or the eviction', () => second.id() !== id || second.isEvicted())
      return second.isEvicted() ? 'stays evicted' : 'joins with a new id'
    },
  },
]

const expiryOf = async (side: Side, id: string) => (await memberOf(side, id))?.expiresAt

export const renewal: readonly Scenario[] = [
  {
    situation: 'A certificate gets old.',
    outcome: 'kept at 45 %, renewed at 85 %: the same id, in the zone pay',
    lastsMs: 0.85 * LIFETIME_MS,
    run: async (side) => {
      const worker = await join(side, 'a', 'pay')
      const [id, first] = [worker.id(), await expiryOf(side, worker.id())]
      await side.pass(0.45 * LIFETIME_MS)
      await deliver(side, worker, 'early')
      const early = (await expiryOf(side, id)) === first ? 'kept' : 'renewed'
      await side.pass(0.4 * LIFETIME_MS)
      await eventually(side, 'the renewal', async () => (await expiryOf(side, id)) !== first)
      return `${early} at 45 %, renewed at 85 %: ${await describeReturn(side, worker, id)}`
    },
  },
  {
    situation: "A copy of a worker's disk starts after the worker has renewed.",
    files: true,
    run: async (side) => {
      await (await join(side, 'a')).stop()
      copyData(`${side.home}/a`, `${side.home}/copy`)
      const original = await side.start('a')
      await original.renew()
      await original.stop()
      // The server now sees the new certificate.
      await (await side.start('a')).stop()
      const useCopy = async (): Promise<void> => {
        const copy = await side.start('copy')
        await deliver(side, copy, 'db')
        await copy.renew()
      }
      const result = await refusalOf(useCopy(), 'IDENTITY_LOST')
      return result === 'succeeds' ? 'gets secrets, and renews' : result
    },
  },
]

/** Lets a worker join, and keeps it off until its certificate has been expired for this long. Returns its id. */
async function expire(side: Side, expiredForMs: number): Promise<string> {
  const worker = await join(side, 'a', 'pay')
  await worker.stop()
  await side.pass(LIFETIME_MS + expiredForMs)
  return worker.id()
}

export const returnAfterExpiry: readonly Scenario[] = [
  {
    situation: 'A worker starts six days after its certificate has expired.',
    outcome: 'the same id, in the zone pay',
    lastsMs: LIFETIME_MS + 6 * DAY,
    run: async (side) => {
      const id = await expire(side, 6 * DAY)
      return await describeReturn(side, await side.start('a'), id)
    },
  },
  {
    situation: "A worker's certificate has been expired for longer than the grace period.",
    lastsMs: LIFETIME_MS + 7 * DAY + HOUR,
    run: async (side) => {
      await expire(side, 7 * DAY + HOUR)
      const code = await codeOf(side.start('a'))
      return { IDENTITY_EXPIRED: 'needs a new token', AWAITS_APPROVAL: 'waits for approval' }[code] ?? code
    },
  },
  {
    situation: 'An expired worker is evicted, and starts within the grace period.',
    outcome: 'refused, with 0 members',
    lastsMs: LIFETIME_MS + DAY,
    run: async (side) => {
      await side.evict(await expire(side, DAY))
      const result = await refusalOf(side.start('a'), 'IDENTITY_EXPIRED', 'NODE_EVICTED')
      return `${result}, with ${(await side.workers()).length} members`
    },
  },
]

async function rotated(side: Side, formerBundle: string): Promise<void> {
  await eventually(
    side,
    'the end of the rotation',
    () => !side.isRotating() && !side.trustBundle().includes(formerBundle),
  )
}

export const rootRotation: readonly Scenario[] = [
  {
    situation: 'The root is rotated while a task runs.',
    outcome: 'the same id, in the zone pay, with db,proof',
    run: async (side) => {
      const [worker, bundle] = [await join(side, 'a', 'pay'), side.trustBundle()]
      const id = worker.id()
      await deliver(side, worker, 'db')
      await side.rotateRoot()
      await rotated(side, bundle)
      return `${await describeReturn(side, worker, id)}, with ${worker.values().join()}`
    },
  },
  {
    situation: 'A worker is off during a root rotation, and the server restarts.',
    outcome: 'the rotation waits, and the worker has the same id, in the zone pay',
    lastsMs: 5 * MINUTE,
    run: async (side) => {
      const [worker, bundle] = [await join(side, 'a', 'pay'), side.trustBundle()]
      await worker.stop()
      await side.rotateRoot()
      await side.pass(5 * MINUTE)
      await side.stop()
      await side.open()
      const rotation = side.isRotating() ? 'waits' : 'ends'
      const again = await side.start('a')
      await rotated(side, bundle)
      return `the rotation ${rotation}, and the worker has ${await describeReturn(side, again, worker.id())}`
    },
  },
  {
    situation: 'An older token is used just after a root rotation.',
    run: async (side) => {
      const [{ token }, bundle] = [await side.createToken(), side.trustBundle()]
      await side.rotateRoot()
      await rotated(side, bundle)
      return await refusalOf(side.start('a', token), 'CA_DIGEST_MISMATCH')
    },
  },
]

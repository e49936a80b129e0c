// Revokes at each wait of each route. After the revocation has resolved, the server must not hand out what it covers.
// The seed decides how long each wait lasts. A search: REVOCATION_SEED=100 REVOCATION_RUNS=20 npx vitest run revocations
import { X509Certificate } from 'node:crypto'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { createNodeKey } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { addKeyLink } from '../../blocks/membership/src/recovery/key-links.ts'
import { createReturnRequest } from '../../blocks/protocol/src/return-request.ts'
import { newCsr } from '../blocks/machine/support.ts'
import { seededRandom } from '../support/seeded-random.ts'
import { type HandOut, type Member, openWorld, type Wait, type World } from './revocations/world.ts'

const { REVOCATION_SEED = '1', REVOCATION_RUNS = '1' } = process.env
const SEEDS = Array.from({ length: Number(REVOCATION_RUNS) }, (_, run) => Number(REVOCATION_SEED) + run)
/** A revocation may be queued behind the waiting call. So that call goes on after this many turns of the event loop. */
const MAX_TURNS = 200

const REVOCATIONS = {
  evict: async ({ ca }, { nodeId }) => await ca.evict(nodeId),
  demotion: async ({ ca }, { nodeId }) => await ca.setRole(nodeId, 'worker'),
  revoke: async ({ tokens }, { invitation }) => await tokens.revoke(invitation.id),
  rotate: async ({ tokens }) => await tokens.rotate({ role: 'worker' }),
  release: async ({ secrets }, { nodeId }) => await secrets.release(nodeId),
  setZones: async ({ secrets }, { nodeId }) => {
    // `setZones` refuses while a task outside the new zones has the secret.
    await Promise.all([secrets.release(nodeId), secrets.setZones(nodeId, ['web'])])
  },
} satisfies Record<string, (world: World, member: Member) => Promise<unknown>>
type Revocation = keyof typeof REVOCATIONS

interface Route {
  readonly waits: readonly Wait[]
  /** Says for each revocation whether a response has what it has revoked. */
  readonly covered: Partial<Record<Revocation, (response: string) => boolean>>
  readonly call: (world: World, member: Member, handOut: HandOut) => Promise<void>
}

const hasCertificate = (response: string): boolean => response.includes('BEGIN CERTIFICATE')
const hasSecret = (response: string): boolean => response.includes(btoa('card number.'))
function namesManager(response: string): boolean {
  if (!hasCertificate(response)) return false
  const pem = response.startsWith('{') ? (JSON.parse(response) as { certificate: string }).certificate : response
  return new X509Certificate(pem).subjectAltName!.includes('manager')
}
const CERTIFICATE = { evict: hasCertificate, demotion: namesManager }
const SECRET = { evict: hasSecret, release: hasSecret, setZones: hasSecret }

async function returnRequestOf({ signer, nodeId, clusterId }: Member): Promise<string> {
  const nextKey = createNodeKey()
  const keyLinks = await addKeyLink(new Uint8Array(), { clusterId, nodeId, former: signer, nextKey: nextKey.publicKey })
  return (await createReturnRequest(nextKey, { nodeId, at: Date.now(), keyLinks })).pem
}

/** The names with a dot are the calls of a host's own transport, where no connection is cut. */
const ROUTES: Record<string, Route> = {
  join: {
    waits: ['body', 'signer', 'store'],
    covered: { revoke: hasCertificate, rotate: hasCertificate },
    call: async ({ post }, { invitation }, handOut) =>
      await post('join', {}, { token: invitation.token, csr: await newCsr() }, handOut),
  },
  renew: {
    waits: ['body', 'signer', 'store'],
    covered: CERTIFICATE,
    call: async ({ post }, { tls }, handOut) => await post('renew', tls, { csr: await newCsr() }, handOut),
  },
  'renew without a certificate': {
    waits: ['body', 'signer', 'store'],
    covered: { evict: hasCertificate },
    call: async ({ post }, member, handOut) => await post('renew', {}, { csr: await returnRequestOf(member) }, handOut),
  },
  host: {
    waits: ['body', 'hosts', 'signer', 'store'],
    covered: CERTIFICATE,
    call: async ({ post }, { tls }, handOut) => await post('host', tls, { csr: await newCsr() }, handOut),
  },
  evictions: {
    waits: ['body', 'signer', 'store'],
    covered: { evict: (response) => response.includes('evictions') },
    call: async ({ post }, { tls }, handOut) => await post('evictions', tls, {}, handOut),
  },
  secrets: {
    waits: ['body', 'signer', 'store'],
    covered: SECRET,
    call: async ({ post }, { tls }, handOut) => await post('secrets', tls, { after: '', cursor: '' }, handOut),
  },
  'ca.renew': {
    waits: ['signer', 'store'],
    covered: CERTIFICATE,
    call: async ({ ca }, { nodeId, role }, handOut) =>
      handOut(await ca.renew(await newCsr(), () => ({ nodeId, role }))),
  },
  'secrets.assignments': {
    waits: ['signer', 'store'],
    covered: SECRET,
    call: async ({ secrets }, member, handOut) => handOut(await secrets.assignments(member, '')),
  },
  'secrets.read': {
    waits: ['store'],
    covered: { evict: hasSecret, setZones: hasSecret },
    call: async ({ secrets }, member, handOut) =>
      handOut((await secrets.read(member, member.nodeId)).toString('base64')),
  },
}

/** Returns a function that calls the route for a new member, and revokes at the wait with the given number. */
async function prepare(seed: number, route: Route, revocation: Revocation) {
  const random = seededRandom(seed)
  let onWait: ((wait: Wait) => Promise<void>) | undefined
  const world = await openWorld(async (wait) => await onWait?.(wait))
  return async (waitNumber: number) => {
    const member = await world.addMember(revocation === 'demotion' ? 'manager' : 'worker')
    const run = { revokedAt: null as Wait | null, isRevoked: false, hasGiven: false, hasLeaked: false }
    let waitCount = 0
    let revoking: Promise<unknown> | undefined
    onWait = async (wait) => {
      waitCount += 1
      if (waitCount === waitNumber) {
        run.revokedAt = wait
        revoking = REVOCATIONS[revocation](world, member).then(() => (run.isRevoked = true))
        for (let turn = 0; turn < MAX_TURNS && !run.isRevoked; turn += 1) await nextTurn()
      }
      for (let turns = random.bytes(1)[0]! % 3; turns > 0; turns -= 1) await nextTurn()
    }
    const handOut: HandOut = (response) => {
      run.hasGiven = route.covered[revocation]!(response)
      run.hasLeaked = run.hasGiven && run.isRevoked
    }
    await route.call(world, member, handOut).catch((error: unknown) => expect(error).toHaveProperty('code'))
    onWait = undefined
    await revoking
    return run
  }
}

describe.for(SEEDS)('a revocation holds from its return: seed %i', (seed) => {
  for (const [name, route] of Object.entries(ROUTES))
    it.for(Object.keys(route.covered) as Revocation[])(`%s at each wait of ${name}`, async (revocation) => {
      const revokeAt = await prepare(seed, route, revocation)
      const triedWaits: Wait[] = []
      let run = await revokeAt(1)
      while (run.revokedAt !== null) {
        triedWaits.push(run.revokedAt)
        expect(run.hasLeaked, `revoked at the last of: ${triedWaits.join(', ')}`).toBe(false)
        run = await revokeAt(triedWaits.length + 1)
      }
      // The last run has ended before its revocation. It shows that the test would recognize a leak.
      expect(run.hasGiven).toBe(true)
      expect(new Set(triedWaits)).toEqual(new Set(route.waits))
    })
})

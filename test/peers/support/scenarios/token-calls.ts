// Calls the methods of `openJoinTokens` while its store fails, the roots change, and a second server writes first. Some
// tokens are stored as release 0.5 did, without the hash of their roots.

import { openBlock, openBlockState } from '@leastwise/base/node'
import { createCsr, selfSignedRoot } from '@leastwise/identity'
import { systemPorts } from '@leastwise/identity/node'
import { mintJoinToken, TokenError, tokenRegistry } from '@leastwise/tokens'
import { generateUnlockKey, type JoinTokens } from '@leastwise/tokens/node'
import { sleepForEver } from '../../../model/increments/stepped-worker.ts'
import { testStore } from '../../../support/test-store.ts'
import { FailingPorts, STORE_FAULTS, seededKey } from './failing-ports.ts'
import { type Scenario, type Stage, stopTime } from './scenario.ts'

const STEPS = 50
const HOUR_MS = 3_600_000

interface Token {
  readonly id: string
  readonly token: string
}

async function storeOldToken(place: Parameters<typeof openBlock>[1], trustBundle: string, now: number): Promise<Token> {
  const terms = { role: 'worker', uses: 2, lifetimeMs: Infinity } as const
  const { events, id, token } = mintJoinToken(tokenRegistry.initial, terms, { ...systemPorts, now, trustBundle })
  await openBlock('tokens', place, TokenError, async (block) => {
    await using _methods = block.methods(async () => undefined)
    // This state is the list of all stored events, so it is its own snapshot.
    const storage = await openBlockState<readonly object[], object>(block, {
      initial: [],
      evolve: (stored, event) => [...stored, event],
      snapshot: (stored) => stored,
      create: () => [],
    })
    await storage.commit(() => events.map((event) => ({ ...event, bundleHash: undefined })))
  })
  return { id, token }
}

async function play(stage: Stage): Promise<void> {
  const { release, dice, trace } = stage
  using _time = stopTime()
  let time = Date.UTC(2026, 0, 1)
  const bundles = await Promise.all([1, 2].map(async () => (await selfSignedRoot(seededKey(dice), systemPorts)).pem))
  const requests = await Promise.all([1, 2, 3].map(async () => (await createCsr(seededKey(dice))).pem))
  let bundle = dice.pick(bundles)
  const trustBundle = (): string => {
    trace.note('trustBundle is called')
    return bundle
  }

  const failing = new FailingPorts(stage)
  const records = testStore().store
  const clock = { now: () => time, sleep: sleepForEver }
  const place = { store: { ...records, pollMs: 60_000 }, unlockKey: generateUnlockKey(), clock }
  const known = [await storeOldToken(place, bundle, time)]
  const onEvent = (event: object): void => trace.note('event', event)
  await using tokens = await release.openJoinTokens({ ...place, store: failing.store(records), trustBundle, onEvent })
  await using rival = await release.openJoinTokens({ ...place, trustBundle })

  const keep = ({ token, ...created }: Token): unknown => {
    known.push({ token, id: created.id })
    return created
  }
  /** The holder of an old token can write the digest of newer roots before its secret. */
  const withNewestDigest = (token: string): string =>
    [...known.at(-1)!.token.split('-').slice(0, -1), token.split('-').at(-1)].join('-')
  const callAtRandom = async (who: string, server: JoinTokens, { id, token }: Token): Promise<void> => {
    const terms = { role: 'worker', uses: dice.pick([1, 2, Infinity]), zone: dice.pick([undefined, 'pay']) } as const
    const roll = dice.below(100)
    if (roll < 20) await trace.call(`${who} create`, () => server.create(terms), keep)
    else if (roll < 25) await trace.call(`${who} rotate`, () => server.rotate({ ...terms, overlapMs: 5000 }), keep)
    else if (roll < 35) await trace.call(`${who} revoke`, () => server.revoke(id))
    else if (roll < 45) await trace.callWithStack(`${who} redeem`, () => server.redeem(withNewestDigest(token)))
    else if (roll < 55) await trace.callWithStack(`${who} redeem`, () => server.redeem(token))
    else await trace.callWithStack(`${who} redeem`, () => server.redeem(token, { csr: dice.pick([...requests, '']) }))
  }

  for (let step = 0; step < STEPS; step += 1) {
    time += dice.oneIn(20) ? dice.pick([1, 1000]) * HOUR_MS : 1000
    if (dice.oneIn(10)) bundle = dice.pick(bundles)
    if (dice.oneIn(15)) known.push(await storeOldToken(place, bundle, time))
    const token = dice.pick(known.slice(-3))
    if (dice.oneIn(3)) failing.before('write', () => callAtRandom("the rival's", rival, token))
    if (dice.oneIn(5)) failing.plant(STORE_FAULTS)
    await callAtRandom('our', tokens, token)
    failing.mend()
    trace.note('list', tokens.list())
  }
  trace.nameLongIds()
}

export const TOKEN_CALLS: Scenario = {
  play,
  seeds: 20,
  cases: [
    'is overtaken',
    'STORE_FAILED',
    'TOKEN_EXHAUSTED',
    'TOKEN_EXPIRED',
    'TOKEN_REVOKED',
    'CA_DIGEST_MISMATCH',
    'for other roots',
  ],
}

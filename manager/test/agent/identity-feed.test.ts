import { awaitUnlessAborted } from '@leastwise/base'
import { errorCodeOf } from '@leastwise/contract'
import { systemClock } from 'leastwise/identity/node'
import type { IdentityUpdate, ServiceIdentityCalls } from 'leastwise/swarm'
import { expect, it, onTestFinished } from 'vitest'
import { manualClock } from '../../../test/support/manual-clock.ts'
import { until } from '../../../test/support/until.ts'
import { createIdentityFeed } from '../../packages/agent/src/identities/identity-feed.ts'
import { createTestClock } from '../../packages/cluster/src/testing/test-clock.ts'
import { decodeClusterSnapshot } from '../../packages/manager/src/state/events/validate-events.ts'
import { listTaskKeySets } from '../../packages/manager/src/state/parts/identity/task-keys.ts'
import stored from '../vectors/cluster/task-identities.json' with { type: 'json' }

const { ring } = decodeClusterSnapshot(Buffer.from(stored.snapshot)).taskKeys
const keys = listTaskKeySets(ring).map(({ id, caCertificate, jwk }) => ({ id, caCertificate, ...jwk }))
const UPDATE: IdentityUpdate = { trustDomain: 'prod.example', issuer: '', keys, services: [] }

/** Opens a feed whose manager sends these updates, and answers each request with the certificate of a CA. */
function openFeed(updates: readonly (IdentityUpdate | null)[], clock = systemClock) {
  const feed = createIdentityFeed(clock, () => undefined)
  onTestFinished(() => {
    feed.close(new Error('the test is over'))
  })
  const seen = { streams: 0 }
  const calls: ServiceIdentityCalls = {
    async *watch() {
      seen.streams += 1
      yield* updates
      await new Promise(() => undefined)
    },
    issue: () => Promise.resolve({ credential: keys[0]?.caCertificate ?? '', keyId: '', lifetimeMs: 60_000 }),
  }
  feed.connect(calls)
  return { feed, seen, calls }
}

/** Asks for 80 JWTs at once. The manager answers a request only when the test calls its function in `asked`. */
async function askForMany() {
  const clock = manualClock()
  const { feed, calls } = openFeed([UPDATE], clock)
  const asked: (() => void)[] = []
  const issue: ServiceIdentityCalls['issue'] = async ({ audience: aud }, signal) => {
    await awaitUnlessAborted(new Promise<void>((resolve) => asked.push(resolve)), signal)
    return {
      credential: `a.${Buffer.from(JSON.stringify({ aud })).toString('base64url')}.c`,
      keyId: '',
      lifetimeMs: 60_000,
    }
  }
  feed.connect({ ...calls, issue })
  const { obtain } = await feed.share()
  const outcomes = Array.from({ length: 80 }, (_, at) =>
    obtain({ service: 'shop', audience: `a${at}` }, new AbortController().signal).then(() => 'issued', errorCodeOf),
  )
  const answerAfter = async (ms: number): Promise<void> => {
    await clock.advance(ms)
    expect(asked).toHaveLength(16)
    for (const answer of asked.splice(0)) answer()
  }
  return { clock, answerAfter, outcomes: async () => await Promise.all(outcomes) }
}

it('a node asks for the bundle only at its first use', async () => {
  const clock = manualClock()
  const { feed, seen } = openFeed([UPDATE], clock)
  await clock.advance(60_000)
  expect(seen.streams).toBe(0)
  expect([await feed.bundle(), seen.streams]).toEqual([await feed.bundle(), 1])
})

it('agent.identity fails with MANAGER_TOO_OLD at a manager that lacks the calls', async () => {
  await expect(openFeed([null]).feed.identity('shop')).rejects.toThrowCode('MANAGER_TOO_OLD')
})

it('agent.identity stops waiting for a silent manager', async () => {
  const clock = createTestClock()
  const { feed, seen } = openFeed([], clock)
  const refusal = expect(feed.identity('shop')).rejects.toThrowCode('MANAGER_UNREACHABLE')
  await until('the request', () => seen.streams === 1)
  await clock.advance(15_000, { next: () => Infinity, done: () => Promise.resolve() })
  await refusal
})

it('many requests wait in the node for as long as a slow manager answers', async () => {
  const { answerAfter, outcomes } = await askForMany()
  for (let round = 0; round < 5; round += 1) await answerAfter(4000)
  expect(new Set(await outcomes())).toEqual(new Set(['issued']))
})

it('all waiting requests fail 15 seconds after the last answer', async () => {
  const { clock, answerAfter, outcomes } = await askForMany()
  await answerAfter(4000)
  await clock.advance(15_000)
  expect(await outcomes()).toEqual(Array.from({ length: 80 }, (_, at) => (at < 16 ? 'issued' : 'MANAGER_UNREACHABLE')))
})

it('a node refuses a bundle with arbitrary text, and a certificate for another key', async () => {
  for (const wrong of [{ issuer: 'two\nlines' }, { keys: keys.map((key) => ({ ...key, id: '"; echo' })) }])
    await expect(openFeed([{ ...UPDATE, ...wrong }]).feed.bundle()).rejects.toThrowCode('MANAGER_REFUSED')
  await expect(openFeed([UPDATE]).feed.identity('shop')).rejects.toThrowCode('MANAGER_REFUSED')
})

it('a bundle verifies nothing after the keys were withdrawn, and its ca is not empty', async () => {
  const { feed } = openFeed([UPDATE, { ...UPDATE, keys: [] }])
  await until('the withdrawal', async () => (await feed.bundle()).jwks.keys.length === 0)
  expect((await feed.bundle()).ca).toBe('\n')
})

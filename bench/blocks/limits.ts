// Reaches each count that the manual promises for the blocks, on a store that refuses a record above 16 MB.

import assert from 'node:assert/strict'
import { createCsr } from 'leastwise/identity'
import { createNodeKey, memoryStore, openCa, openIdentity, type Store } from 'leastwise/identity/node'
import { openJournal } from 'leastwise/raftlog/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { cpuMs } from '../process-use.ts'
import type { Area, Row } from '../row.ts'

const MAX_RECORD_BYTES = 16_000_000
const MAX_TOKENS = 16_384
const MIB = 1024 * 1024
const idOf = (at: number): string => String(at).padStart(25, 'n')

interface Home {
  readonly store: Store
  readonly unlockKey: string
}
/** Fills the blocks to a limit, and returns a function that opens them again and checks them. */
type Limit = (home: Home) => Promise<() => Promise<void>>

function smallRecords(): Store {
  const store = memoryStore()
  return {
    ...store,
    append: async (name, index, record) => {
      if (record.length > MAX_RECORD_BYTES) throw new Error('the record is too large')
      return await store.append(name, index, record)
    },
  }
}

/** Makes the calls from `from` to before `to`, 256 at a time. */
async function repeat(from: number, to: number, call: (at: number) => Promise<unknown>): Promise<void> {
  let next = from
  const work = async (): Promise<void> => {
    while (next < to) await call((next += 1) - 1)
  }
  await Promise.all(Array.from({ length: 256 }, work))
}

const newCsr = async (): Promise<string> => (await createCsr(createNodeKey())).pem

/** The CPU time of each refusal since the last rows, by its description. */
const refusalMs = new Map<string, number>()

async function refused(call: () => Promise<unknown>, code: string, description = `the refusal ${code}`): Promise<void> {
  const began = process.cpuUsage()
  await assert.rejects(call, { code })
  const { user, system } = process.cpuUsage(began)
  refusalMs.set(description, (user + system) / 1000)
}

/** The first refusal after a change measures all strings of the state. Clients then repeat their requests. */
async function refusedByJournal(append: () => Promise<unknown>): Promise<void> {
  await refused(append, 'STATE_TOO_LARGE', 'the first refusal')
  await refused(append, 'STATE_TOO_LARGE', 'a further refusal')
}

const nodes: Limit = async (home) => {
  await using ca = await openCa(home)
  const csr = await newCsr()
  // Only a manager refuses the last one.
  await repeat(0, 65_537, async (at) => await ca.sign(csr, { nodeId: idOf(at), role: 'worker' }))
  assert.deepEqual(await ca.evict(idOf(0)), { revoked: 1 })
  return async () => {
    await using again = await openCa(home)
    assert.equal((await again.nodes()).length, 65_536)
    assert.deepEqual(await again.evict(idOf(1)), { revoked: 1 })
  }
}

const evictions: Limit = async (home) => {
  await using ca = await openCa(home)
  const sign = async (csr: string): Promise<string> => await ca.sign(csr, { nodeId: idOf(0), role: 'worker' })
  const machine = await openIdentity({ store: memoryStore(), trustBundle: ca.trustBundle, join: sign, renew: sign })
  // The machine takes two entries: its id, and its certificate.
  await repeat(0, 2 ** 20 - 1, async (at) => await ca.evict(idOf(at)))
  await refused(async () => await ca.evict(idOf(2 ** 20)), 'EVICTIONS_FULL')
  return async () => {
    await using again = await openCa(home)
    await using evicted = machine
    await again.sign(await newCsr(), { nodeId: idOf(2 ** 20), role: 'worker' })
    await evicted.updateEvictions(await again.evictions())
    assert.equal(evicted.isEvicted, true)
  }
}

const crl: Limit = async (home) => {
  await using ca = await openCa(home)
  const csrs = await Promise.all(Array.from({ length: 17 }, newCsr))
  const sign = async (at: number, csr: string) => await ca.sign(csr, { nodeId: idOf(at), role: 'worker' })
  await repeat(0, 250_000 / 16, async (at) => {
    for (const csr of csrs.slice(1)) await sign(at, csr)
    if (at === 0) await refused(async () => await sign(at, csrs[0]!), 'RENEWALS_TOO_MANY')
    await ca.evict(idOf(at))
  })
  assert.ok((await ca.crl()).length > 250_000 * 50)
  await sign(2 ** 20, csrs[0]!)
  assert.deepEqual(await ca.evict(idOf(2 ** 20)), { revoked: 1 })
  await refused(async () => await ca.crl(), 'CRL_TOO_LARGE')
  return async () => {
    await using again = await openCa(home)
    assert.equal((await again.evictedNodes()).length, 250_000 / 16 + 1)
  }
}

/** Creates this many tokens, and uses the first one up. */
const tokens =
  (count: number, uses: number): Limit =>
  async (home) => {
    await using ca = await openCa(home)
    const options = { ...home, trustBundle: ca.trustBundle }
    await using first = await openJoinTokens(options)
    const terms = { role: 'worker', lifetimeMs: 86_400_000, uses } as const
    const { token, id } = await first.create(terms)
    await repeat(1, count, async () => await first.create(terms))
    if (count === MAX_TOKENS) await refused(async () => await first.create(terms), 'TOKEN_LIMIT')
    await repeat(0, uses, async () => await first.redeem(token))
    await refused(async () => await first.redeem(token), 'TOKEN_EXHAUSTED')
    await first.revoke(id)
    return async () => {
      await using again = await openJoinTokens(options)
      assert.equal(again.list().length, count)
      await refused(async () => await again.redeem(token), 'TOKEN_REVOKED')
      await again.create(terms)
    }
  }

const secrets: Limit = async (home) => {
  await using ca = await openCa(home)
  await using first = await openSecrets({ ...home, ca })
  const peer = { nodeId: idOf(0), clusterId: ca.clusterId }
  await ca.sign(await newCsr(), { nodeId: peer.nodeId, role: 'worker' })
  await refused(async () => await first.put('large', 'v'.repeat(512_000)), 'SECRET_VALUE_SIZE')
  await first.put('large', 'v'.repeat(511_999))
  const [count, restBytes] = [256, 64 * MIB - 511_999]
  const sizeOf = (at: number): number => Math.floor(restBytes / count) + (at < restBytes % count ? 1 : 0)
  for (let at = 0; at < count; at += 1) await first.put(`s${at}`, 'v'.repeat(sizeOf(at)))
  await refused(async () => await first.put('more', 'v'), 'STATE_TOO_LARGE')
  const files = Object.fromEntries(Array.from({ length: count }, (_, at) => [`f${at}`, `s${at}`]))
  const task = { taskId: 'all', nodeId: peer.nodeId, files }
  await refused(async () => await first.grant({ ...task, files: { ...files, more: 'large' } }), 'REFERENCE_INVALID')
  await first.grant(task)
  return async () => {
    await using caAgain = await openCa(home)
    await using again = await openSecrets({ ...home, ca: caAgain })
    assert.ok((await again.assignments(peer)).length > restBytes)
    await again.release('all')
    await again.remove('large')
    await again.put('more', 'v')
  }
}

const journal: Limit = async (home) => {
  const evolve = (notes: readonly string[], note: string): readonly string[] => (note === '' ? [] : [...notes, note])
  const options = { ...home, initial: [] as readonly string[], evolve }
  await using first = await openJournal(options)
  // The limit counts the bytes around each note too.
  const note = 'v'.repeat(MIB - 256)
  for (let at = 0; at < 256; at += 1) await first.append(note)
  await refusedByJournal(async () => await first.append(note))
  return async () => {
    await using again = await openJournal(options)
    assert.equal(again.state.length, 256)
    await again.append('')
    await again.append(note)
  }
}

const journalOfObjects: Limit = async (home) => {
  const count = 100_000
  const evolve = (jobs: object[], added: readonly object[]): object[] => {
    jobs.push(...added)
    return jobs
  }
  const jobAt = (id: number) => ({ id, zone: 'ci', exitCode: 0, output: String(id).padEnd(2620, 'v') })
  const jobsFrom = (from: number) => Array.from({ length: 1000 }, (_, at) => jobAt(from + at))
  const options = { ...home, initial: [] as object[], evolve }
  await using first = await openJournal(options)
  for (let at = 0; at < count; at += 1000) await first.append(jobsFrom(at))
  const tooMany = jobsFrom(count)
  await refusedByJournal(async () => await first.append(tooMany))
  return async () => {
    await using again = await openJournal(options)
    assert.equal(again.state.length, count)
  }
}

const LIMITS: Readonly<Record<string, Limit>> = {
  '64 MiB of secrets, 256 of a task': secrets,
  '256 MiB in a journal': journal,
  '256 MiB in 100,000 objects of a journal': journalOfObjects,
  '65,536 nodes': nodes,
  '1,048,576 evictions': evictions,
  '16,384 join tokens': tokens(MAX_TOKENS, 1),
  '1,000,000 uses of a token': tokens(1, 1_000_000),
  '250,000 entries of a CRL, 16 certificates of a node': crl,
}

/** It throws if a limit does not hold. `LIMIT=TEXT` runs only the limits with that text in their names. */
export const limits: Area = async function* () {
  for (const [job, limit] of Object.entries(LIMITS)) {
    if (!job.includes(process.env['LIMIT'] ?? '')) continue
    let began = cpuMs(process.pid) ?? Number.NaN
    const row = (versus: string): Row => {
      const value = ((cpuMs(process.pid) ?? Number.NaN) - began) / 1000
      began += value * 1000
      return { job, versus, value, unit: 's of CPU time', median: value, spread: 0 }
    }
    const reopen = await limit({ store: smallRecords(), unlockKey: generateUnlockKey() })
    yield row('reaching the limit')
    await reopen()
    yield row('reopening, and the next calls')
    for (const [versus, value] of refusalMs)
      yield { job, versus, value, unit: 'ms of CPU time', median: value, spread: 0 }
    refusalMs.clear()
  }
}

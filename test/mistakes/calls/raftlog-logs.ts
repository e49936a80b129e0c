import { generateUnlockKey } from 'leastwise/raftlog/node'
import { type KeyWrapper, memoryAnchor, type RollbackAnchor, type SealedLog } from 'leastwise/raftlog/parts'
import { expect } from 'vitest'
import { entry, pure } from '../support/catalogue.ts'
import type { Host } from '../support/entry.ts'
import { collect, data, newCache, newPath, newPlace, owner, random, suite, wrapper } from '../support/logs.ts'

const stateIn = (term: bigint) => ({ term, vote: 'node-1', commit: 1n })

async function useLog(log: SealedLog, fails: Host['fails']): Promise<void> {
  const look = async () => [log.state, log.state, log.snapshotAt, log.snapshotAt, await log.loadSnapshot()]
  await log.append([data, data], { term: 1n, state: stateIn(1n) })
  await log.saveState(stateIn(2n))
  expect(log.state).toBe(log.state)
  Object.assign(log.state!, { vote: null })
  await fails(async () => await log.saveState({ ...stateIn(2n), vote: 'node-2' }))
  await collect(log.entries({ from: 1n }))
  await collect(log.batches({ to: 2n }))
  await log.truncate?.(2n)
  await log.saveSnapshot({ index: 1n, term: 1n, data })
  Object.assign(log.snapshotAt!, { index: 9n })
  expect(log.snapshotAt?.index).toBe(1n)
  await look()
  await log.compact(1n)
  const installed = log.installSnapshot({ index: 5n, term: 2n, data }, { state: stateIn(3n) })
  await new Promise(setImmediate)
  await Promise.all([installed, log.append([data], { term: 3n })])
  await Promise.all([look(), log.entry(6n), log.termAt(6n)])
  const snapshot = () => {
    const made = { index: 6n, term: 3n, data: data.slice() }
    queueMicrotask(() => made.data.fill(0))
    return made
  }
  await log.rotateDek({ snapshot })
  await log.rewrap(wrapper)
  await log.lock(wrapper, { snapshot })
  expect((await log.loadSnapshot())?.data).toEqual(data)
}

const LENT = { '*.state result, *.snapshotAt result': 'lent' } as const
const READS = { '*.next result.value, *.entry result.data, *.loadSnapshot result.data': 'asked' } as const

entry('a log in memory', async ({ raftlog, fails }) => await useLog(raftlog.memoryLog(), fails), {
  logged: READS,
  reused: LENT,
})

entry(
  'a log in files',
  async ({ raftlog, fails }) => {
    const pace = { kind: 'lazy', frames: 2, everyMs: 60_000, clock: raftlog.createManualClock() } as const
    const place = { ...newPlace(), anchoring: { anchor: memoryAnchor(), pace } }
    const log = await raftlog.createLog(place)
    await useLog(log, fails).finally(log.close)
    await fails(async () => await raftlog.openLog({ ...place, wrapper: raftlog.clearWrapper }))
    await using again = await raftlog.openLog(place)
    return again.state
  },
  { logged: READS, reused: LENT },
)

entry('a log with the ports of a host', async ({ raftlog, together, runsAs }) => {
  const { directory, keys, ...place } = newPlace()
  const inner = memoryAnchor()
  const users = new Map<KeyWrapper, string>()
  let isAppending = false
  const advance: RollbackAnchor['advance'] = async (...given) => {
    if (isAppending) runsAs()
    await inner.advance(...given)
  }
  const save: typeof keys.save = async (ring, next) => {
    runsAs(users.get(next))
    await keys.save(ring, next)
  }
  const ports = { suite, random, files: raftlog.nodeFiles(directory), cache: newCache(), keys: { ...keys, save } }
  const parts = {
    ...place,
    ...ports,
    turn: async () => await Promise.resolve(),
    anchoring: { anchor: { ...inner, advance } },
  }
  await (await raftlog.createSealedLog(parts)).close()
  await using log = await raftlog.openSealedLog(parts)
  isAppending = true
  await together(async () => await log.append([data]))
  isAppending = false
  await together(async (user) => {
    const next = { ...wrapper }
    users.set(next, user)
    await log.lock(next, { snapshot: (index) => ({ index, term: 1n, data }) })
  })
})

pure('a storage for Raft in memory', async ({ raftlog, fails }) => {
  await using storage = await raftlog.createRaftStorage(raftlog.memoryLog())
  await storage.save({ entries: [{ index: 1, term: 1, data }] })
  await fails(async () => await storage.save({ entries: [{ index: 2, term: 1, data, [generateUnlockKey()]: 1 }] }))
})

entry(
  'a storage for Raft in files',
  async ({ raftlog }) => {
    const [directory, unlockKey] = [newPath(), generateUnlockKey()]
    const storage = await raftlog.openRaftStorage({ directory, unlockKey: [generateUnlockKey()] })
    const at = (index: number) => ({ index, term: 1, data })
    await storage.save({ snapshot: at(1), entries: [2, 3, 4].map(at), hardState: { term: 1, vote: null, commit: 2 } })
    await storage.truncate(4)
    await storage.saveSnapshot({ index: 2, data })
    await storage.compact(2)
    await storage.lock({ unlockKey: Buffer.from(unlockKey) })
    await storage.close()
    await using again = await raftlog.openRaftStorage({ directory, unlockKey })
    Object.assign(again.snapshot!, { index: 9 })
    expect(again.snapshot?.index).toBe(2)
    return [again, again].map((one) => [one.hardState, one.snapshot, one.entries(3), one.termAt(3)])
  },
  {
    reused: { '*.snapshot result': 'readOnly' },
    logged: { '*.entries result, *.snapshot result.data': 'asked' },
  },
)

entry(
  'an envelope',
  async ({ raftlog, fails }) => {
    const [unlockKey, next] = [Buffer.from(generateUnlockKey()), generateUnlockKey()]
    const options = { ...owner, keys: raftlog.fileKeyStore(newPath()), suite, random }
    using envelope = await raftlog.openEnvelope({ ...options, unlockKey, create: true })
    const first = envelope.encrypt('1', data)
    await envelope.rotate(next)
    await envelope.prune([envelope.encrypt('2', data), first])
    using again = await raftlog.openEnvelope({ ...options, unlockKey: [next, unlockKey] })
    await fails(() => again.decrypt('2', first))
    again.decrypt('1', first)
  },
  { logged: { '*.decrypt result': 'asked' } },
)

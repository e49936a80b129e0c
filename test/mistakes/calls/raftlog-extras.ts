import { Readable } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { createLog, nodeFiles } from 'leastwise/raftlog/node/parts'
import { headStore, memoryAnchor, memoryLog, type RollbackAnchor } from 'leastwise/raftlog/parts'
import { entry, pure } from '../support/catalogue.ts'
import { now, signal } from '../support/cluster.ts'
import type { Host } from '../support/entry.ts'
import {
  bytesOf,
  collect,
  data,
  key,
  newCache,
  newPath,
  newPlace,
  owner,
  random,
  suite,
  wrapper,
} from '../support/logs.ts'
import { port } from '../support/values.ts'

const headAt = (count: bigint) => ({
  ...owner,
  count,
  epoch: 1,
  sequence: 1n,
  offset: 0,
  index: count,
  term: 1n,
  tag: bytesOf(16),
  rings: [bytesOf(32)],
})

const ANCHORS: Readonly<Record<string, (host: Host) => RollbackAnchor>> = {
  memory: ({ raftlog }) => raftlog.memoryAnchor(),
  'a file': ({ raftlog }) => raftlog.fileAnchor(newPath()),
  'a quorum': ({ raftlog }) => {
    const { read, advance } = memoryAnchor()
    return raftlog.quorumAnchor([{ read, advance: async (...given) => await advance(...(await nextTurn(given))) }], {
      quorum: 1,
    })
  },
  'a counter': ({ raftlog, canary }) => {
    let count = 0n
    const counter = {
      read: async () => await nextTurn(count),
      increment: async () => {
        count += await nextTurn(1n)
      },
    }
    return raftlog.counterAnchor({ counter, file: raftlog.headFile(newPath()), key: canary(key), suite })
  },
  'a peer': ({ raftlog }) => {
    const { answer } = headStore()
    return raftlog.remoteAnchor({ ...owner, random, exchange: async (request) => await answer(request, owner) })
  },
}

for (const [name, create] of Object.entries(ANCHORS))
  entry(`an anchor in ${name}`, async (host) => {
    const anchor = create(host)
    await anchor.advance(headAt(1n), null, { signal })
    await anchor.advance(headAt(2n), await anchor.read({ signal }))
    await host.fails(async () => await anchor.advance(headAt(3n), headAt(1n)))
    await anchor.read()
  })

entry('a TPM without its programs', async ({ raftlog, fails }) => {
  const counter = raftlog.tpmCounter({ handle: 0x01000001, programs: newPath() })
  for (const call of [counter.read, counter.increment]) await fails(async () => await call({ signal }))
})

pure('the heads of peers', async ({ raftlog }) => {
  const store = raftlog.headStore({ heads: [headAt(1n)], keep: async () => await Promise.resolve() })
  const head = raftlog.decodeAnchorHead(raftlog.encodeAnchorHead(headAt(2n)))
  const request = raftlog.encodeAnchorRequest({ kind: 'advance', nonce: bytesOf(16), head, after: store.heads()[0]! })
  raftlog.decodeAnchorRequest(request)
  raftlog.encodeAnchorAnswer(raftlog.decodeAnchorAnswer(await store.answer(request, owner)))
  store.heads()
})

const filesIn = (directory = newPath()) => port(nodeFiles(directory))

entry(
  'a backup',
  async ({ raftlog }) => {
    const [log, path] = [memoryLog(), newPath()]
    await log.append([data, data])
    await log.saveSnapshot({ index: 1n, term: 1n, data })
    const options = { ...owner, wrapper, suite, random, now, companions: [{ name: 'key', bytes: data }] }
    const { digest } = await raftlog.writeBackupFile(path, raftlog.createBackup(log, options))
    await raftlog.verifyBackup(raftlog.readBackupFile(path), { suite, wrapper, digest })
    await raftlog.verifyBackup(Readable.from(await collect(raftlog.createBackup(log, options))), { suite })
    await raftlog.restoreLog(raftlog.readBackupFile(path), { ...newPlace(), backupWrapper: wrapper, digest })
    const { directory: _, ...place } = newPlace()
    const parts = { ...place, suite, random, files: filesIn(), cache: newCache(), turn: nextTurn }
    await raftlog.restoreBackup(raftlog.readBackupFile(path), { wrapper, digest, log: parts })
  },
  { logged: { 'restore* result.companions': 'asked' } },
)

entry('the tools for a damaged log', async ({ raftlog }) => {
  const place = newPlace()
  const log = await createLog(place)
  await log.append([data]).finally(log.close)
  const { directory } = place
  const keys = { store: place.keys, wrapper, random, cache: newCache() }
  const parts = { ...owner, keys, suite, files: filesIn(directory) }
  await raftlog.verifyLog(parts)
  await collect(raftlog.inspectLog(parts))
  await raftlog.repairLog({ ...parts, target: filesIn(), salvage: filesIn() })
  await raftlog.repairDirectory({ directory, keys, out: newPath(), salvage: newPath() })
})

import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { createLog, generateUnlockKey, openLog, nodeCipherSuite as suite } from 'leastwise/raftlog/node/parts'
import * as raftlog from 'leastwise/raftlog/parts'
import { tempDir } from '../support/temp-dir.ts'
import { now, random, tamper } from './support/cluster.ts'
import { decision } from './support/decision.ts'

function keyStore() {
  let stored: Uint8Array<ArrayBuffer> | null = null
  return {
    load: async () => stored,
    save: async (bytes: Uint8Array) => {
      stored = Uint8Array.from(bytes)
    },
  }
}

const names = { clusterId: 'shop', logId: 'state' }
const stored = { ...names, keys: keyStore(), unlockKey: generateUnlockKey(), create: false, suite, random }
const envelope = await raftlog.openEnvelope({ ...stored, create: true })
const row = { name: 'row-1', record: envelope.encrypt('row-1', Buffer.from('value')) }

for (const [what, change] of Object.entries({
  'another unlock key': { unlockKey: generateUnlockKey() },
  'another cluster': { clusterId: 'blog' },
  'a store that has lost its keys': { keys: keyStore() },
}))
  decision(`openEnvelope refuses ${what}`, {
    bad: { ...stored, ...change },
    good: stored,
    run: async (options) => await raftlog.openEnvelope(options),
  })

for (const [what, change] of Object.entries({ changed: { record: tamper(row.record) }, moved: { name: 'row-2' } }))
  decision(`an envelope refuses a ${what} record`, {
    bad: { ...row, ...change },
    good: row,
    run: ({ name, record }) => envelope.decrypt(name, record),
  })

const newWrapper = () => raftlog.unlockKeyWrapper(random.bytes(32), random)
const wrapper = newWrapper()

/** Writes a log with an anchor. `openFormer` opens a copy from before the last entry. */
async function writeLog() {
  const [directory, former] = [join(tempDir(), 'log'), join(tempDir(), 'log')]
  const options = { ...names, keys: keyStore(), wrapper }
  const anchoring = { anchor: raftlog.memoryAnchor() }
  await (await createLog({ ...options, directory, anchoring })).close()
  cpSync(directory, former, { recursive: true })
  const formerHead = await anchoring.anchor.read()
  const formerAnchor = {
    read: async () => await Promise.resolve(formerHead),
    advance: async () => await Promise.resolve(),
  }
  const log = await openLog({ ...options, directory, anchoring })
  await log.append([Buffer.from('an eviction')])
  const backup = await buffer(raftlog.createBackup(log, { ...names, wrapper, suite, random, now }))
  await log.close()
  return {
    options,
    anchoring,
    formerAnchor,
    verifyBackup: async (given: object) => await raftlog.verifyBackup(Readable.from([backup]), { suite, ...given }),
    openFormer: async (given: typeof options) => {
      const copy = join(tempDir(), 'log')
      cpSync(former, copy, { recursive: true })
      await (await openLog({ ...given, directory: copy })).close()
    },
  }
}

for (const [what, change] of Object.entries({ key: { wrapper: newWrapper() }, cluster: { clusterId: 'blog' } }))
  decision(`openLog refuses another ${what}`, async () => {
    const { options, openFormer } = await writeLog()
    return { bad: { ...options, ...change }, good: options, run: openFormer }
  })

decision('openLog refuses a log that was rolled back', async () => {
  const { options, anchoring, formerAnchor, openFormer } = await writeLog()
  return {
    bad: { anchoring },
    good: { anchoring: { anchor: formerAnchor } },
    run: async (given) => await openFormer({ ...options, ...given }),
    nested: ['anchoring'],
    foreign: anchoring,
    accepts: { 'anchoring: omitted': 'optional' },
  }
})

decision('quorumAnchor answers only with its quorum', {
  bad: { quorum: 3 },
  good: { quorum: 2 },
  run: async (options) => {
    const down = { ...raftlog.memoryAnchor(), read: async () => await Promise.reject(new Error('down')) }
    await raftlog.quorumAnchor([raftlog.memoryAnchor(), raftlog.memoryAnchor(), down], options).read()
  },
  accepts: { 'quorum: omitted': 'optional' },
})

decision('verifyBackup refuses another backup than the noted one', async () => {
  const { verifyBackup } = await writeLog()
  const good = { digest: (await verifyBackup({})).digest }
  return { bad: { digest: random.bytes(32) }, good, run: verifyBackup, accepts: { 'digest: omitted': 'optional' } }
})

decision('verifyBackup proves the content only with the right key', async () => {
  const { verifyBackup } = await writeLog()
  return {
    bad: { wrapper: newWrapper() },
    good: { wrapper },
    run: async (given) => (await verifyBackup(given)).proven === 'all',
  }
})

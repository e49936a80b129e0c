// A host with an envelope on LevelDB. It prints the text of each stored entry, and of each acknowledged write.
// While it changes its keys, it goes on writing, and kills itself at the given moment of the save.
import { writeSync } from 'node:fs'
import { createRequire } from 'node:module'
import { openEnvelope } from 'leastwise/raftlog'
import { systemRandom as random, nodeCipherSuite as suite } from 'leastwise/raftlog/node'

const { library, directory, unlockKey, nextKey, change, moment } = JSON.parse(process.argv[2])
const { ClassicLevel } = createRequire(import.meta.url)(library)
const db = new ClassicLevel(directory, { valueEncoding: 'view', compression: false })
const ENTRIES = { gt: 'entry/', lt: 'entry0' }
const stored = await db.iterator(ENTRIES).all()
let count = stored.length
let isChanging = false

function reach(now) {
  if (isChanging && now === moment) process.kill(process.pid, 'SIGKILL')
}

async function append() {
  count += 1
  const name = `entry/${String(count).padStart(4, '0')}`
  await db.put(name, envelope.encrypt(name, Buffer.from(`card of ${name}`)), { sync: true })
  writeSync(1, `card of ${name}\n`)
}

async function save(bytes) {
  if (isChanging) await append()
  reach('before the save')
  const written = db.put('keys', bytes, { sync: true })
  reach('during the save')
  await written
  if (isChanging) await append()
  reach('after the save')
}

const keys = { load: async () => (await db.get('keys')) ?? null, save }
const envelope = await openEnvelope({
  clusterId: 'c',
  logId: 'n1',
  keys,
  unlockKey,
  create: count === 0,
  suite,
  random,
})
for (const [name, record] of stored) writeSync(1, `${Buffer.from(envelope.decrypt(name, record))}\n`)

if (change !== undefined) {
  await append()
  // These rotations leave an unused data key for `prune`.
  await envelope.rotate()
  await envelope.rotate()
  isChanging = true
  if (change === 'prune') await envelope.prune(db.values(ENTRIES))
  else if (change === 'DEK') await envelope.rotate()
  else await envelope.rotate(nextKey)
  await append()
  reach('after the next entry')
}
await db.close()

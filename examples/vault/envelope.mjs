import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { openEnvelope } from 'leastwise/raftlog'
import { fileKeyStore, nodeCipherSuite, systemRandom } from 'leastwise/raftlog/node'
import { vaultWrapper } from './vault.mjs'

const isNew = !existsSync('record')
const envelope = await openEnvelope({
  clusterId: 'shop',
  logId: 'node-1',
  keys: fileKeyStore('keys'),
  unlockKey: vaultWrapper('shop-kek'),
  create: isNew,
  suite: nodeCipherSuite,
  random: systemRandom,
})
if (isNew) {
  const record = envelope.encrypt('entry/1', Buffer.from('a private entry'))
  writeFileSync('record', record)
}
const entry = envelope.decrypt('entry/1', readFileSync('record'))
console.log(Buffer.from(entry).toString())

import { anyOf, createBackup, unlockKeyWrapper } from 'leastwise/raftlog'
import {
  fileKeyStore,
  nodeCipherSuite,
  openLog,
  passphraseWrapper,
  systemRandom as random,
  readBackupFile,
  restoreLog,
  writeBackupFile,
} from 'leastwise/raftlog/node'
import { ids, place } from './place.mjs'

const wrapper = anyOf([passphraseWrapper(process.env.PASSPHRASE)])
const log = await openLog({ ...place, wrapper })

const backupKey = random.bytes(32) // Store this key.
const backupWrapper = unlockKeyWrapper(backupKey, random)
const backup = createBackup(log, {
  ...ids,
  keys: place.keys,
  wrapper: backupWrapper,
  suite: nodeCipherSuite,
  random,
  now: Date.now(),
})
const { digest } = await writeBackupFile('node-1.backup', backup)
await log.close()

const keys = fileKeyStore('restored-keys')
const target = { ...ids, directory: 'restored', keys, wrapper }
const backupFile = readBackupFile('node-1.backup')
await restoreLog(backupFile, { ...target, backupWrapper, digest })

const restoredLog = await openLog(target)
console.log(restoredLog.lastIndex)
await restoredLog.close()

// Opens a journal or a Raft storage, and kills itself before its file operation with the given number. It exits with 0
// if opening and closing take fewer operations.
//
//   killed-at-file-operation.mjs journal|raft DIRECTORY NUMBER UNLOCK_KEY...
//   killed-at-file-operation.mjs lock DIRECTORY NUMBER UNLOCK_KEY   counts only the lock of a Raft storage without a key
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'

const [kind, directory, number, ...unlockKey] = process.argv.slice(2)
let remaining = Number.POSITIVE_INFINITY

// These operations change what another process finds. A flush does not, so a kill before it adds no state.
const CHANGES = /^(open|write|writev|writeFile|f?truncate|rename|link|unlink|rm|mkdir)(Sync)?$/
const isReadOnly = (name, [, flags]) =>
  name.startsWith('open') && (typeof flags === 'number' ? (flags & fs.constants.O_CREAT) === 0 : (flags ?? 'r') === 'r')

const handle = await fs.promises.open(process.execPath)
await handle.close()
for (const owner of [fs, fs.promises, Object.getPrototypeOf(handle)]) {
  for (const name of Object.getOwnPropertyNames(owner).filter((one) => CHANGES.test(one))) {
    const original = owner[name]
    owner[name] = function (...args) {
      if (!isReadOnly(name, args)) remaining -= 1
      if (remaining === 0) process.kill(process.pid, 'SIGKILL')
      return original.apply(this, args)
    }
  }
}
syncBuiltinESMExports()

const { openJournal, openRaftStorage } = await import('leastwise/raftlog/node')
if (kind === 'lock') {
  const storage = await openRaftStorage({ directory })
  remaining = Number(number)
  await storage.lock({ unlockKey: unlockKey[0] })
  process.exit()
}
remaining = Number(number)
const opened = await (kind === 'journal'
  ? openJournal({ directory, unlockKey, initial: [], evolve: (all, event) => [...all, event] })
  : openRaftStorage({ directory, unlockKey }))
await opened.close()

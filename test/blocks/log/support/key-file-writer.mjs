// Opens an envelope or a journal for each message of its parent, and answers with what it has written.
//
// With the argument N, it kills itself after the Nth step on the disk of a save of its keys.
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { openEnvelope } from 'leastwise/raftlog'
import { fileKeyStore, nodeCipherSuite, openJournal, systemRandom } from 'leastwise/raftlog/node'

let stepsLeft = Number(process.argv[2] ?? Number.POSITIVE_INFINITY)
let isSaving = false

function afterEachCall(owner, name, noteCall) {
  const original = owner[name].bind(owner)
  owner[name] = async (...given) => {
    const result = await original(...given)
    noteCall(result, ...given)
    return result
  }
}

function countStep() {
  if (isSaving) stepsLeft -= 1
  if (stepsLeft === 0) process.kill(process.pid, 'SIGKILL')
}

afterEachCall(fs.promises, 'open', (handle, path) => {
  if (String(path).includes('keys.tmp.')) {
    isSaving = true
    for (const name of ['writeFile', 'sync', 'close']) afterEachCall(handle, name, countStep)
  }
  countStep()
})
for (const name of ['readdir', 'rm']) afterEachCall(fs.promises, name, countStep)
afterEachCall(fs.promises, 'rename', () => {
  countStep()
  isSaving = false
})
syncBuiltinESMExports()

async function write({ kind, directory, unlockKey }) {
  if (kind === 'journal') {
    const journal = await openJournal({ directory, unlockKey, initial: 0, evolve: (sum) => sum })
    await journal.close()
    return {}
  }
  const fixed = { clusterId: 'shop', logId: 'rows', suite: nodeCipherSuite, random: systemRandom, create: true }
  const envelope = await openEnvelope({ ...fixed, keys: fileKeyStore(join(directory, 'keys')), unlockKey })
  return { record: [...envelope.encrypt('row', Uint8Array.of(1))] }
}

process.on('message', (order) => {
  void write(order)
    .catch((error) => ({ error: String(error) }))
    .then((answer) => process.send(answer))
})

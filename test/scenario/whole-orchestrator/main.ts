import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { generateUnlockKey } from 'leastwise/tokens/node'
import pg from 'pg'
import { callAny, serve } from './grpc.js'
import { openManager } from './manager.js'
import { postgresStore } from './postgres-store.js'
import { codeOf, rootName } from './protocol.js'
import { openWorker } from './worker.js'

const [kind, directory = '', ...rest] = process.argv.slice(2)
const { DATABASE_URL, UNLOCK_KEYS, INVITATION = '{}', LIFETIME_MS = '86400000' } = process.env

/** The program of each task. It names its files, and waits until the worker stops it or ends. */
function startTask(id: string, directory: string): () => void {
  const args = ['-c', 'echo task "$0" has "$1"/*; read line', id, directory]
  const child = spawn('/bin/sh', args, { env: {}, stdio: ['pipe', 'inherit', 'inherit'] })
  return () => void child.kill()
}

async function readCommands(operate: (command: string) => Promise<string>): Promise<void> {
  for await (const line of createInterface(process.stdin))
    console.log(await operate(line).catch((error) => JSON.stringify({ error: codeOf(error) })))
}

// A process may be killed at any time, so neither kind handles signals.
if (kind === 'key') console.log(generateUnlockKey())
else if (kind === 'manager' && rest.length === 2 && DATABASE_URL && UNLOCK_KEYS) {
  const pool = new pg.Pool({ connectionString: DATABASE_URL }).on('error', (error) => console.error(error.message))
  const options = { home: { directory }, unlockKey: UNLOCK_KEYS.split(','), lifetimeMs: Number(LIFETIME_MS) }
  const { me, handlers, operate } = await openManager({ ...options, store: await postgresStore(pool) })
  serve(me, handlers).listen(Number(rest[1]), rest[0], () => console.log(`manager ${me.nodeId} listens`))
  await readCommands(operate)
} else if (kind === 'worker' && rest.length > 0) {
  const options = { home: { directory }, invitation: JSON.parse(INVITATION), startTask, log: console.log }
  const { me, poll, operate, close } = await openWorker({ ...options, call: callAny(rest) })
  void readCommands(operate)
  for (let shown = ''; ; await sleep(500)) {
    const failure = await poll().catch(codeOf)
    if (failure === 'PEER_EVICTED') break
    const line = failure ? `will try again: ${failure}` : `${me.role} ${me.nodeId} trusts ${rootName(me.trustBundle)}`
    if (line !== shown) console.log(line)
    shown = line
  }
  await close()
  console.log('evicted')
  process.exit(0)
} else {
  console.error(`node main.js key
DATABASE_URL=… UNLOCK_KEYS=NEXT[,FORMER] node main.js manager DIRECTORY HOST PORT
[INVITATION=…] node main.js worker DIRECTORY HOST:PORT…`)
  process.exit(2)
}

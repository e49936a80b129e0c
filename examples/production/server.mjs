// Serves the workers on one port, and the operator on a Unix socket.
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { openIdentity } from 'leastwise/identity/node'
import { runCommand } from './commands.mjs'
import { commonOptions, directory, openState, operatorSocket } from './state.mjs'

const { HOST = '127.0.0.1', PORT = '8443' } = process.env

const state = await openState()
const { ca, tokens, secrets } = state
// Each server has its own key, so its identity is never in the shared database.
const identity = await openIdentity({ ...commonOptions(), directory, ca })

// This serves joins, renewals, secrets and the readiness route.
const forWorkers = identity.serveHttps({ tokens, secrets })
await once(forWorkers.listen(Number(PORT), HOST), 'listening')

const forOperator = createServer(async (request, response) => {
  try {
    const result = await runCommand(state, await json(request))
    response.end(JSON.stringify({ result }))
  } catch ({ code, message }) {
    response.end(JSON.stringify({ error: { code, message } }))
  }
})
// The identity has locked the directory, so an existing socket is that of a crashed server.
rmSync(operatorSocket, { force: true })
await once(forOperator.listen(operatorSocket), 'listening')

const stopped = Promise.race([once(process, 'SIGTERM'), once(process, 'SIGINT')])
console.log('ready')
await stopped

// The tasks of the workers keep running.
for (const server of [forOperator, forWorkers]) await once(server.close(), 'close')
await identity.close()
await state.close()

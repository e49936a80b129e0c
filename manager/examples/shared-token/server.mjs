import { createHash, timingSafeEqual } from 'node:crypto'
import express from 'express'
import { openManager } from 'leastwise'
import { parseZone } from 'leastwise/identity'
import { findMachine, setNodeId } from './machines.mjs'

const { ORIGIN, PORT, SHARED_TOKEN } = process.env
const manager = await openManager({ directory: 'manager', url: `${ORIGIN}/leastwise` })
const zone = parseZone('agents')
const digest = (text) => createHash('sha256').update(text).digest()

// The old check. It now refuses a machine that has moved.
function machineByToken(request) {
  const sent = request.headers.authorization ?? ''
  if (!SHARED_TOKEN || !timingSafeEqual(digest(sent), digest(`Bearer ${SHARED_TOKEN}`))) return null
  const machine = findMachine(request.headers['x-machine'])
  return machine?.nodeId ? null : machine
}

// The new check. The first node that proves a request for a machine becomes that machine.
async function machineByProof(request) {
  const peer = await manager.http.peerOf(request)
  const machine = peer !== null && peer.zone === zone ? findMachine(peer.labels.machine) : null
  if (machine === null) return null
  if (!machine.nodeId) setNodeId(machine.name, peer.nodeId)
  return findMachine(machine.name).nodeId === peer.nodeId ? machine : null
}

const app = express()

app.post('/enrol', async (request, response) => {
  const machine = machineByToken(request)
  if (machine === null) return response.sendStatus(401)
  const labels = { machine: machine.name }
  const { token } = await manager.tokens.create({ role: 'worker', zone: 'agents', labels, lifetimeMs: 300_000 })
  response.type('text').send(token)
})

// Put this before any body parser. During a shutdown, peerOf changes the 401 to 503.
app.use('/api', async (request, response, next) => {
  response.locals.machine = (await machineByProof(request)) ?? machineByToken(request)
  if (response.locals.machine === null) response.sendStatus(401)
  else next()
})
app.get('/api/jobs', (_request, response) => response.send(`no jobs for ${response.locals.machine.name}`))

const server = app.listen(PORT, '127.0.0.1')
manager.http.attach(server)

process.once('SIGTERM', manager.close)
await manager.closed
server.close()

// A worker of BullMQ. It holds no secret between its jobs: it asks the server at each attempt.
import { once } from 'node:events'
import { get, globalAgent } from 'node:https'
import { text } from 'node:stream/consumers'
import { Worker } from 'bullmq'
import { openIdentity } from 'leastwise/identity/node'
import { createWebSocketStream, WebSocket } from 'ws'

const { JOIN_TOKEN, ORIGIN = 'https://127.0.0.1:8443', REDIS_URL = 'redis://127.0.0.1:6379' } = process.env

function connect({ host, port }) {
  const socket = new WebSocket(`wss://${host}:${port}/leastwise`, {
    agent: globalAgent, // With NODE_USE_ENV_PROXY=1, this agent uses the proxy in HTTPS_PROXY.
    headers: { 'user-agent': 'queue-worker' }, // Some firewalls refuse a request without it.
    followRedirects: true, // This is safe, because the identity verifies the server inside the WebSocket.
    handshakeTimeout: 10_000,
  })
  return createWebSocketStream(socket)
}

// Only the first start needs the token. The identity renews its certificate by itself.
const identity = await openIdentity({
  directory: process.argv[2] ?? 'worker',
  url: ORIGIN,
  token: JOIN_TOKEN,
  connect,
})
console.log(`this is the node ${identity.nodeId} in the zone ${identity.zone}`)

async function secretOf(job) {
  const options = { ...identity.clientOptions(), signal: AbortSignal.timeout(30_000) }
  const request = get(`${ORIGIN}/secret?job=${encodeURIComponent(job.id)}`, options)
  // An error after the start of the response also fails the reading of that response.
  request.on('error', () => {})
  const [response] = await once(request, 'response', { signal: options.signal })
  const body = await text(response)
  if (response.statusCode !== 200) throw new Error(JSON.parse(body).code)
  return body
}

// BullMQ stores the result and the error of a job in Redis, so neither may contain the secret.
async function charge(job) {
  const key = await secretOf(job)
  console.log(`job ${job.id}, attempt ${job.attemptsMade + 1}: the key ends with ${key.slice(-4)}`)
  if (job.attemptsMade < job.data.failures) throw new Error('the bank is busy')
}

const worker = new Worker('jobs', charge, { connection: { url: REDIS_URL } })

// The running job ends first, because it may still need the identity.
async function stop() {
  await worker.close()
  await identity.close()
}
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, stop)

worker.on('error', (error) => console.error(error.message))
worker.on('completed', (job) => console.log(`job ${job.id} is done`))
worker.on('failed', async (job, error) => {
  console.log(`job ${job?.id} has failed: ${error.message}`)
  // A worker that is evicted, or has expired and cannot renew, would only use up the attempts of other jobs.
  if (error.message === 'PEER_EVICTED' || identity.isEvicted) await stop()
  else if (identity.expiresAt <= Date.now())
    await identity.renewNow().catch(async ({ message }) => {
      if (identity.expiresAt > Date.now()) return // Another renewal was faster.
      console.error(`the certificate has expired: ${message}`)
      process.exitCode = 1
      await stop()
    })
})

// The application. It adds jobs to a queue, and gives a worker the secret of the job that it has pulled.
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { Queue } from 'bullmq'
import { openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { createWebSocketStream, WebSocketServer } from 'ws'

const { UNLOCK_KEY, PORT = '8080', REDIS_URL = 'redis://127.0.0.1:6379' } = process.env

// Each worker can write to Redis. So the state is in a directory, and only this table names the secret of a job.
const SECRET_OF_JOB = new Map([['charge', 'payment-key']])

const shared = { directory: 'server', unlockKey: UNLOCK_KEY }
const ca = await openCa(shared)
const tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
const secrets = await openSecrets({ ...shared, ca })
const me = await openIdentity({ directory: 'server', unlockKey: UNLOCK_KEY, ca }) // Each server needs its own key.

// A job needs this server, so its attempts must outlast a restart. Without limits, Redis keeps each finished job.
const backoff = { type: 'exponential', delay: 1000 }
const defaultJobOptions = { attempts: 12, backoff, removeOnComplete: true, removeOnFail: 1000 }
const queue = new Queue('jobs', { connection: { url: REDIS_URL }, defaultJobOptions })
queue.on('error', (error) => console.error(error.message))

// Only members reach this listener. `secrets.read` also refuses a worker outside the secret's zone.
const server = me.serveHttps({ tokens }, async (request, response) => {
  try {
    const job = await queue.getJob(new URL(request.url, 'https://server').searchParams.get('job'))
    const name = SECRET_OF_JOB.get(job?.name)
    if (name === undefined || !(await job.isActive())) response.writeHead(404).end('{"code":"JOB_NOT_ACTIVE"}')
    else response.end(await secrets.read(me.peerOf(request), name))
  } catch (error) {
    response.writeHead(403).end(JSON.stringify({ code: error.code ?? 'FAILED' }))
  }
})

// The proxy terminates TLS, so mTLS runs inside WebSockets. Anybody can open one, so the size of a message is limited.
const tunnels = new WebSocketServer({ host: '127.0.0.1', port: Number(PORT), maxPayload: 1 << 20 })
tunnels.on('connection', (socket) => server.accept(createWebSocketStream(socket)))
await once(tunnels, 'listening')
console.log('ready')

// The operator types these commands. Your application would make the same calls from its own pages.
const commands = {
  async invite(zone) {
    const { token } = await tokens.create({ role: 'worker', zone })
    return token
  },
  async put(name, zone, value) {
    await secrets.put(name, value, { zones: [zone] })
    return `stored ${name}`
  },
  async add(name, failures = '0') {
    const job = await queue.add(name, { failures: Number(failures) })
    return `added job ${job.id}`
  },
  async evict(nodeId) {
    await ca.evict(nodeId)
    return `evicted ${nodeId}`
  },
}
const input = createInterface({ input: process.stdin })
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => input.close())
for await (const line of input) {
  const [name, ...words] = line.trim().split(/\s+/)
  if (Object.hasOwn(commands, name)) console.log(await commands[name](...words).catch((error) => error.message))
  else console.log('invite ZONE | put SECRET ZONE VALUE | add JOB [FAILURES] | evict NODE')
}

// The requests end first, and the CA last.
tunnels.close()
await new Promise((resolve) => server.close(resolve))
for (const part of [queue, me, secrets, tokens, ca]) await part.close()
for (const socket of tunnels.clients) socket.terminate()

// Two managers and two workers over HTTPS, in one process.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createServer, request } from 'node:https'
import { json, text } from 'node:stream/consumers'
import { memoryStore } from 'leastwise/identity/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { type Body, openManager, openWorker, type Post } from './orchestrator.js'

const shared = { store: memoryStore(), unlockKey: generateUnlockKey() } // in production: your database
const ports: number[] = []

async function startManager() {
  const manager = await openManager({ store: memoryStore() }, shared)
  const server = createServer(manager.me.serverOptions(), async (incoming, response) => {
    try {
      // Anybody can connect, so the size of a request is limited before it is read.
      if (!(Number(incoming.headers['content-length']) <= 16_384)) throw new Error('the request is too large')
      const peerOf = () => manager.me.peerOf(incoming, 'worker')
      response.end(await manager.answer(incoming.url ?? '', (await json(incoming)) as Body, peerOf))
    } catch (error) {
      response.writeHead(403, { connection: 'close' }).end((error as { code?: string }).code ?? 'BAD_REQUEST')
    }
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  ports.push((server.address() as { port: number }).port)
  return { ...manager, stop: () => manager.close().finally(() => server.close().closeAllConnections()) }
}

/** Each request goes to the next manager. The blocks repeat a failed renewal or request for work. */
const post: Post = async (path, body, via) => {
  ports.push(ports.shift()!)
  const sent = request({ ...via, host: '127.0.0.1', port: ports[0], path, method: 'POST' }).on('error', () => {})
  const [response] = await once(sent.end(JSON.stringify(body)), 'response')
  if (response.statusCode !== 200) throw new Error(await text(response))
  return await text(response)
}

const [one, two] = [await startManager(), await startManager()]
const pay = await openWorker({ store: memoryStore(), ...(await one.invite('pay')) }, post)
const web = await openWorker({ store: memoryStore(), ...(await two.invite('web')) }, post)
await pay.me.renewNow() // This also happens by itself.
console.log(`two machines have joined the zones ${pay.me.zone} and ${web.me.zone}`)

await one.secrets.put('card', '4242', { zones: ['pay'] })
const grant = (nodeId: string) => two.secrets.grant({ taskId: 'bill', nodeId, files: { 'card.txt': 'card' } })
await grant(web.me.nodeId).catch(({ code }) => console.log(`the zone web gets ${code}`))
await one.stop()
await grant(pay.me.nodeId)

let files = ''
const end = await pay.work(async ({ taskId, directory, signal }) => {
  files = directory
  console.log(`with one manager left, the task ${taskId} reads ${execFileSync('cat', [`${directory}/card.txt`])}`)
  await Promise.all([once(signal, 'abort'), two.ca.evict(pay.me.nodeId)])
})
console.log(`the machine is ${end}, and its files are ${existsSync(files) ? 'still there' : 'wiped'}`)
await Promise.all([web.me.close(), two.stop()])

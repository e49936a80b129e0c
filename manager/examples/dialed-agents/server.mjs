import { openManager } from 'leastwise'
import { io } from 'socket.io-client'

const [action, url] = process.argv.slice(2)
const manager = await openManager({ directory: 'manager', listen: 'none' })

const known = manager.nodes.list({ label: `url=${url}` })
const evictKnown = () => Promise.all(known.map(({ id }) => manager.nodes.evict(id)))
if (action === 'remove') await evictKnown()

const socket = io(url, { ackTimeout: 60_000 })
manager.acceptSocket(socket, { labels: { url } })

if (action === 'add') {
  const { token } = await manager.tokens.create({ role: 'worker', labels: { url } })
  const answer = await socket.emitWithAck('enrol', { password: process.env.PASSWORD, token })
  if (answer === 'enrolled') await evictKnown() // an earlier identity would stay valid
  console.log(answer)
}
console.log(await socket.emitWithAck('login', {}))
const node = await manager.nodeOf(socket)
console.log(node === null ? 'unknown agent' : await socket.emitWithAck('restart', 'web'))

await manager.close()
socket.close()

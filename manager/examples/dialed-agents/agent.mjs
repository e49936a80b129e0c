import { hash, timingSafeEqual } from 'node:crypto'
import { createServer } from 'node:http'
import { openDialedAgent } from 'leastwise/agent'
import { Server } from 'socket.io'

const digest = (text) => hash('sha256', text, 'buffer')
const expected = digest(process.env.PASSWORD)
const dialed = await openDialedAgent({ directory: 'agent' })

const server = createServer()
new Server(server).on('connection', (socket) => {
  let isServer = false
  const answer = (event, work) =>
    socket.on(event, async (input, done) => {
      if (typeof done === 'function') done(await work(input).catch((error) => error.message))
    })

  answer('enrol', async ({ password, token }) => {
    if (!timingSafeEqual(digest(password), expected)) return 'wrong password' // or your own login
    await dialed.join(socket, token)
    return 'enrolled'
  })
  answer('login', async () => {
    isServer = (await dialed.managerOf(socket)) !== null
    return isServer ? 'logged in' : 'unknown caller'
  })
  answer('restart', async (stack) => (isServer ? `restarted ${stack}` : 'not allowed'))
})
server.listen(5001, '127.0.0.1', () => console.log('listening'))

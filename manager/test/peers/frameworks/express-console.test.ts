import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import express from 'express'
import { createConsole } from 'leastwise/console'
import { createTestbed } from 'leastwise/testing'
import { expect, it, onTestFinished } from 'vitest'

it("serves the console in Express, with the middleware's request and the path of the mount", async () => {
  await using bed = createTestbed()
  const manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
  const app = express()
  app.use((incoming, _response, next) => {
    Object.assign(incoming, { user: incoming.headers['x-user'] })
    next()
  })
  const authorize = ({ user, res }: express.Request & { user?: string }): boolean => {
    if (user === undefined) res?.redirect('/login')
    return user === 'admin'
  }
  app.use('/mounted', createConsole({ manager, authorize }))
  app.use(createConsole({ manager, path: '/fleet', authorize }))
  app.get('/login', (_incoming, response) => void response.send('login'))
  const server = app.listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  for (const base of ['/mounted', '/fleet']) {
    const page = await fetch(`${origin}${base}/nodes`, { headers: { 'x-user': 'admin' } })
    expect(await page.text()).toContain(`href="./nodes/${manager.id}"`)
    expect(await (await fetch(`${origin}${base}/nodes`)).text()).toBe('login')
  }
})

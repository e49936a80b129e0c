// The clients of the examples limit a silence, and not the duration of a response that makes progress.
import { once } from 'node:events'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { expect, it, onTestFinished } from 'vitest'
import { createClient } from '../../examples/job-runner/http.ts'
import { post } from '../../examples/pure-cluster/io.ts'

const SECONDS = 32

it('takes a response that arrives slowly, and ends a silent one', { timeout: 120_000 }, async () => {
  await using ca = await openCa({ store: memoryStore() })
  await using identity = await openIdentity({ store: memoryStore(), ca })
  const server = createServer(identity.serverOptions({ anonymous: true }), (request, response) => {
    async function answerSlowly(): Promise<void> {
      for (let second = 0; second < SECONDS; second += 1) await pause(1000, response.write(' '))
      response.end('"whole"')
    }
    request.resume()
    if (request.url === '/slow') void answerSlowly()
  })
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const call = createClient(identity, url)
  const tls = { ca: ca.trustBundle, servername: 'swarm-manager' }

  await Promise.all([
    expect(call('/slow')).resolves.toBe('whole'),
    expect(call('/silent')).rejects.toMatchObject({ code: 'ETIMEDOUT' }),
    expect(post(`${url}/slow`, tls)).resolves.toContain('whole'),
    expect(post(`${url}/silent`, tls)).rejects.toThrow('does not answer'),
  ])
})

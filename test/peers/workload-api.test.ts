import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { TLSSocket } from 'node:tls'
import { openAgent } from '@leastwise/cluster/agent'
import { assert, expect, it, onTestFinished } from 'vitest'
import { openRunCluster, sh, spiffeIdOf } from '../cluster/support/run-support.ts'
import { until } from '../support/until.ts'
import { freePort } from './support/free-port.ts'
import { describePeer, needs, program } from './support/needs.ts'

describePeer('Traefik under leastwise run', needs('traefik'), () => {
  it('makes mutual TLS through the socket, with no failed call across two renewals', async () => {
    const { root, manager, token, run } = await openRunCluster()
    await manager.identities.grant({ service: 'proxy', zone: 'api', lifetimeMs: 60_000 })
    await manager.identities.grant({ service: 'shop', zone: 'api' })
    await using agent = await openAgent({ directory: join(root, 'shop'), managers: [manager.address], token })
    const shop = await agent.identity('shop')
    const server = createServer({ requestCert: true }, ({ socket }, response) => {
      assert(socket instanceof TLSSocket)
      const { subjectaltname, serialNumber } = socket.getPeerCertificate()
      // Each call needs a new handshake.
      response.setHeader('connection', 'close').end(`${subjectaltname} ${serialNumber}`)
    })
    onTestFinished(() => void server.close())
    const follow = async (): Promise<void> => {
      for await (const { cert, key, bundle } of shop.watch()) server.setSecureContext({ cert, key, ca: bundle.ca })
    }
    void follow()
    await once(server.listen(0, '127.0.0.1'), 'listening')

    // Both routes lead to the shop, and each expects the SPIFFE ID of its own name there.
    const servers = [{ url: `https://127.0.0.1:${(server.address() as AddressInfo).port}` }]
    const forBoth = (make: (name: string) => object) => ({ shop: make('shop'), bank: make('bank') })
    const http = {
      routers: forBoth((service) => ({ rule: `Path(\`/${service}\`)`, service })),
      services: forBoth((serversTransport) => ({ loadBalancer: { servers, serversTransport } })),
      serversTransports: forBoth((name) => ({ spiffe: { ids: [spiffeIdOf(name)] } })),
    }
    writeFileSync(join(root, 'routes.yml'), JSON.stringify({ http }))
    const address = `127.0.0.1:${await freePort()}`
    const traefik = run(
      ...['--service', 'proxy', ...sh('exec "$0" "$@" --spiffe.workloadapiaddr="$SPIFFE_ENDPOINT_SOCKET"')],
      ...[program('traefik'), '--global.checknewversion=false', `--entrypoints.web.address=${address}`],
      `--providers.file.filename=${join(root, 'routes.yml')}`,
    )
    const call = async (path: string): Promise<string> => {
      const answer = await fetch(`http://${address}/${path}`)
      return `${answer.status} ${await answer.text()}`
    }
    await until('Traefik', async () => (await call('shop').catch(() => '')).startsWith('200'))
    expect(await call('bank')).toMatch(/^50/)

    const answers = new Set([await call('shop')])
    // The first renewal follows the rotation, and the second one half of the lifetime.
    const rotated = manager.oidc.rotate()
    while (answers.size < 3) {
      const answer = await call('shop')
      expect(answer).toContain(`200 URI:${spiffeIdOf('proxy')} `)
      answers.add(answer)
      await pause(50)
    }
    await rotated
    traefik.child.kill('SIGTERM')
    expect((await traefik.ended).code).toBe(0)
  })
})

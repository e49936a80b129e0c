import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { createServer, get } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import { TLSSocket } from 'node:tls'
import { openAgent } from 'leastwise/agent'
import { assert, expect, it, onTestFinished } from 'vitest'
import { freePort } from '../../../../test/peers/support/free-port.ts'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { until } from '../../../../test/support/until.ts'
import { memoryDir, openRunCluster, sh, spiffeIdOf } from '../../cluster/support/run-support.ts'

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

describePeer('nginx under leastwise run', needs('nginx'), () => {
  it('accepts a service after two rotations of the keys, with the file of --bundle', async () => {
    const { root, manager, token, run } = await openRunCluster()
    for (const service of ['proxy', 'shop']) await manager.identities.grant({ service, zone: 'api' })
    await using agent = await openAgent({ directory: join(root, 'shop'), managers: [manager.address], token })
    const [shop, port, files] = [await agent.identity('shop'), await freePort(), memoryDir()]
    const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
    writeFileSync(
      join(root, 'nginx.conf'),
      `daemon off; pid nginx.pid; events {}
      http {
        access_log off; ${temporary.join(' ')}
        server {
          listen 127.0.0.1:${port} ssl;
          ssl_certificate "${files}/svid.pem"; ssl_certificate_key "${files}/svid.pem";
          ssl_client_certificate "${files}/ca.pem"; ssl_verify_client on;
          location / { return 200 $ssl_client_i_dn; }
        }
      }`,
    )
    const nginx = run(
      ...['--service', 'proxy', '--certificate', 'svid.pem', '--bundle', 'ca.pem', '--secrets', files],
      ...['--secret-signal', 'HUP', '--', program('nginx'), '-p', root, '-c', 'nginx.conf', '-e', 'stderr'],
    )
    const call = async (): Promise<string> => {
      const options = shop.tls({ ca: shop.bundle.ca, checkServerIdentity: () => undefined, agent: false })
      const [response] = (await once(get(`https://127.0.0.1:${port}`, options), 'response')) as [IncomingMessage]
      return `${response.statusCode} ${await text(response)}`
    }
    const untilAccepted = async (keyId: string): Promise<unknown> =>
      await until(`the CA ${keyId}`, async () => new RegExp(`^200 .*${keyId}`).test(await call().catch(String)))
    await untilAccepted('')
    for (let round = 0; round < 2; round += 1) await untilAccepted((await manager.oidc.rotate({ force: true })).current)
    nginx.child.kill('SIGQUIT')
    expect((await nginx.ended).code).toBe(0)
  })
})

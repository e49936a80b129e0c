// Drives each client that the manual names past the expiry of its first certificate and through a root rotation. Then
// it logs each object that these clients and our servers have handed out, and searches the logs for the private keys.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { findKey } from '../../support/find-key.ts'
import { listenForTest } from '../../support/forward-proxy.ts'
import { describePeer, needs } from '../support/needs.ts'
import { COMMANDS, environmentIn, RUNTIME_PACKAGES, type Runtime } from '../support/runtimes.ts'
import { type ServerCredentials, startTlsServers, type TlsServers } from '../support/tls-servers.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from '../support/user-project.ts'

const PACKAGES = [
  ...['pg@8.23.1', 'postgres@4.4.0', 'knex@3.3.0', 'sequelize@6.37.8', 'typeorm@1.1.4'],
  ...['redis@6.4.0', 'ioredis@6.2.0', 'mongodb@8.0.0', 'mongoose@9.15.2'],
  ...['axios@1.23.0', 'got@16.4.0', 'undici@8', 'ws@8', '@grpc/grpc-js@1', 'pino@10'],
]

let project = ''

function startHost(runtime: Runtime) {
  const [command, ...flags] = COMMANDS[runtime]
  const options = { cwd: project, env: environmentIn(project) }
  const child = spawn(command, [...flags, 'tls-host.mjs'], { ...options, stdio: ['pipe', 'pipe', 'inherit'] })
  const exited = once(child, 'exit')
  const answers = createInterface(child.stdout)[Symbol.asyncIterator]()
  return {
    run: async <Result>(step: string, argument?: unknown): Promise<Result> => {
      child.stdin.write(`${JSON.stringify({ step, argument })}\n`)
      const answer = await answers.next()
      if (answer.done === true) throw new Error(`${runtime} has exited in the step ${step}`)
      return JSON.parse(answer.value) as Result
    },
    close: async (): Promise<void> => {
      child.kill('SIGKILL')
      await exited
    },
  }
}

const lacks = lacksPackage() ?? needs('initdb', 'pgbouncer', 'redis-server', 'mongod')

describePeer("the clients of a node's identity", lacks, () => {
  beforeAll(async () => {
    project = mkdtempSync(join(tmpdir(), 'lw-'))
    await installProject(project, [...PACKAGES, ...RUNTIME_PACKAGES, '--legacy-peer-deps'])
    for (const file of ['tls-host.mjs', 'tls-clients.mjs'])
      copyFileSync(join(import.meta.dirname, '../support', file), join(project, file))
  }, BUILD_LIMIT_MS)
  afterAll(() => rmSync(project, { recursive: true, force: true }))

  describe.each(['Node', 'Bun', 'Deno'] as const)('under %s', (runtime) => {
    let host: ReturnType<typeof startHost>
    let servers: TlsServers
    beforeAll(async () => {
      host = startHost(runtime)
      servers = await startTlsServers(await host.run<ServerCredentials>('issueHostCertificate'))
    }, BUILD_LIMIT_MS)
    afterAll(async () => {
      await Promise.all([host.close(), servers.close()])
    })

    /** The client `stale` keeps its first certificate, so it must be the only one that fails. */
    const ONLY_STALE = { stale: expect.any(String) as unknown }

    it('log in after their first certificate has expired', async () => {
      expect(await host.run('createClients', servers.addresses)).toHaveLength(22)
      // On a busy machine, the first certificate may expire during this round.
      expect({ stale: '', ...(await host.run<object>('logIn')) }).toEqual(ONLY_STALE)
      await host.run('awaitFirstExpiry')
      expect(await host.run('logIn')).toEqual(ONLY_STALE)
    })

    it('log in after a root rotation, when both sides trust only the new root', async () => {
      await host.run('rotateRoot')
      await servers.update(await host.run<ServerCredentials>('issueHostCertificate'))
      expect(await host.run('logIn')).toEqual(ONLY_STALE)
    })

    it('refuse a connection whose copy of the options has other roots', async () => {
      expect(await host.run('connectWithAddedRoots')).toContain('identity.tls: ca was set on a copy')
    })

    // Bun does not show these sockets, which its section in `docs/reference/compatibility.md` says.
    if (runtime !== 'Bun')
      it('refuse a copy of the options with other roots on an open socket', async () => {
        expect(await host.run('startTlsWithAddedRoots')).toContain('identity.tls: ca was set on a copy')
      })

    it.each([
      ['TLSv1.3', 'connected', 1],
      ['TLSv1.2', 'the server has chosen TLSv1.2', 0],
    ] as const)('obey an added minVersion at a server with %s', async (maxVersion, result, requestCount) => {
      const credentials = await host.run<ServerCredentials>('issueHostCertificate')
      const requests: unknown[] = []
      const server = createServer({ ...credentials, maxVersion }, (request, response) => {
        requests.push(request)
        response.end()
      })
      const message = await host.run('connectWithAddedVersion', `https://${await listenForTest(server)}`)
      expect(message).toContain(runtime === 'Bun' ? 'minVersion was set on a copy' : result)
      expect(requests).toHaveLength(runtime === 'Bun' ? 0 : requestCount)
    })

    it('hand out no object whose log has a private key', async () => {
      const { names, keys } = await host.run<{ names: string[]; keys: string[] }>('listObjects')
      const leaks: string[] = []
      for (const [index, name] of names.entries()) {
        const log = await host.run<string>('printObject', index)
        leaks.push(...keys.flatMap((key) => findKey(log, key)).map((form) => `${name}, as ${form}`))
      }
      expect(leaks).toEqual([])
      expect(names).toEqual(expect.arrayContaining(['axios with an agent: error', 'served: request', 'served: call']))
      expect(keys.length).toBeGreaterThan(3)
    }, 180_000)
  })
})

// PostgreSQL, Redis, MongoDB and an HTTPS server. Each admits only clients with a valid certificate of the given roots.

import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePort } from './free-port.ts'
import { startPostgres } from './postgres.ts'
import { startServer } from './store-servers.ts'

/** The certificate and key of the servers, and the roots of their clients, in PEM. */
export interface ServerCredentials {
  readonly cert: string
  readonly key: string
  readonly ca: string
}

export interface TlsServers {
  readonly addresses: object
  readonly update: (credentials: ServerCredentials) => Promise<void>
  readonly close: () => Promise<void>
}

const postgresFiles = ({ cert, key, ca }: ServerCredentials): Record<string, string> => ({
  'server.crt': cert,
  'server.key': key,
  'nodes.pem': ca,
  'postgresql.auto.conf': "ssl = on\nssl_ca_file = 'nodes.pem'\n",
  'pg_hba.conf': 'hostssl all all 127.0.0.1/32 trust clientcert=verify-ca\nhostnossl all postgres 127.0.0.1/32 trust\n',
})

export async function startTlsServers(first: ServerCredentials): Promise<TlsServers> {
  const directory = mkdtempSync(join(tmpdir(), 'lw-'))
  const [pair, roots] = [join(directory, 'server.pem'), join(directory, 'nodes.pem')]
  const writeFiles = ({ cert, key, ca }: ServerCredentials): void => {
    writeFileSync(pair, cert + key)
    writeFileSync(roots, ca)
  }
  writeFiles(first)
  const redisPort = await freePort()
  const redisFiles = ['--tls-cert-file', pair, '--tls-key-file', pair, '--tls-ca-cert-file', roots]
  const [postgres, redis, mongo] = await Promise.all([
    startPostgres(),
    startServer('redis-server', '--tls-port', String(redisPort), ...redisFiles),
    startServer('mongod', '--tlsMode', 'requireTLS', '--tlsCertificateKeyFile', pair, '--tlsCAFile', roots),
  ])
  const { name: database } = await postgres.createDatabase()
  await postgres.configure(postgresFiles(first))
  const https = createServer({ ...first, requestCert: true }, (_, response) =>
    response.writeHead(500, { connection: 'close' }).end(),
  )
  await once(https.listen(0, '127.0.0.1'), 'listening')
  const { port } = https.address() as AddressInfo
  return {
    addresses: {
      postgres: { port: postgres.port, database },
      redis: { port: redisPort },
      mongo: { url: mongo.url },
      https: { port, url: `https://127.0.0.1:${port}` },
    },
    update: async (credentials) => {
      writeFiles(credentials)
      https.setSecureContext(credentials)
      await Promise.all([postgres.configure(postgresFiles(credentials)), redis.crash(), mongo.crash()])
    },
    close: async () => {
      https.close().closeAllConnections()
      await Promise.all([postgres.close(), redis.close(), mongo.close()])
      rmSync(directory, { recursive: true, force: true })
    },
  }
}

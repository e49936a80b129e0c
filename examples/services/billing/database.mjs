// The pool of `billing`. Each new connection uses the present password, certificate and roots.
import { readFileSync } from 'node:fs'
import { checkServerIdentity } from 'node:tls'
import pg from 'pg'

const readTaskFile = (name) => readFileSync(`${process.env.LEASTWISE_SECRETS_DIR}/${name}`, 'utf8')

/** Returns `{ user, password }`. They are one secret, so they change in one step. */
export const readLogin = () => JSON.parse(readTaskFile('login'))

class ClientWithPresentLogin extends pg.Client {
  constructor(options) {
    super({ ...options, ...readLogin() })
  }
}

function checkDatabase(_host, certificate) {
  if (certificate.subject.L !== 'pay') return new Error('the database is not in the zone pay')
  return checkServerIdentity('db', certificate)
}

export function openPool(service) {
  const pool = new pg.Pool({
    Client: ClientWithPresentLogin,
    host: '127.0.0.1',
    port: Number(process.env.DATABASE_PORT),
    database: 'postgres',
    ssl: service.tls({
      checkServerIdentity: checkDatabase,
      get ca() {
        return readTaskFile('service-ca.pem')
      },
    }),
    connectionTimeoutMillis: 5000,
    query_timeout: 20_000,
    // PostgreSQL checks the password and the certificate only at the login.
    maxLifetimeSeconds: 10,
  })
  pool.on('error', (error) => console.error(`billing: ${error.message}`))
  return pool
}

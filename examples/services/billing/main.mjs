// The service `billing`. It serves only the `web` of the zone `pay`, and reads its invoices from PostgreSQL.
import { once } from 'node:events'
import { createServer } from 'node:https'
import { openService } from 'leastwise/identity/node'
import { openPool, readLogin } from './database.mjs'

const { PORT, VERSION: version } = process.env

await using service = await openService()
const pool = openPool(service)

async function listInvoices() {
  const { rows: invoices } = await pool.query('SELECT customer, cents FROM invoices')
  return { version, invoices }
}

/** This stands for a slow request. */
async function createReport() {
  const { rows } = await pool.query('SELECT (SELECT sum(cents)::integer FROM invoices) AS cents, pg_sleep(1.5)')
  return { version, cents: rows[0].cents }
}

async function readStatus() {
  await pool.query('SELECT 1')
  return { version, user: readLogin().user }
}

const ROUTES = new Map([
  ['/invoices', listInvoices],
  ['/report', createReport],
  ['/status', readStatus],
])

async function answer(request) {
  try {
    service.peerOf(request, { service: 'web', zone: 'pay' })
  } catch (error) {
    return { status: 403, body: { error: error.code } }
  }
  const route = ROUTES.get(request.url)
  if (route === undefined) return { status: 404, body: { error: 'NOT_FOUND' } }
  try {
    return { status: 200, body: await route() }
  } catch (error) {
    console.error(`billing: ${error.message}`)
    return { status: 503, body: { error: 'DATABASE_FAILED' } }
  }
}

const server = createServer(service.serverOptions(), async (request, response) => {
  const { status, body } = await answer(request)
  response.writeHead(status, { 'content-type': 'application/json' }).end(`${JSON.stringify(body)}\n`)
})
await once(server.listen(Number(PORT), '127.0.0.1'), 'listening')

// At its release, the service frees its port at once, and finishes its open requests.
await once(process, 'SIGTERM')
await once(server.close(), 'close')
await pool.end()

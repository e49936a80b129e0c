import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'

let pem
const pool = new pg.Pool({
  host: 'db.example',
  user: 'shop',
  database: 'shop',
  ssl: {
    ca: readFileSync(new URL('db-ca.pem', import.meta.url)),
    // pg asks for the certificate first. The key comes from the same read, so the two always match.
    get cert() {
      pem = readFileSync(`${process.env.LEASTWISE_SECRETS_DIR}/svid.pem`)
      return pem
    },
    get key() {
      return pem
    },
  },
  maxUses: 1, // only for this example: a new connection for each query
})
// Without a listener, a lost connection ends the process, and Node prints the private key.
pool.on('error', (error) => console.error(error.message))

// Prints a line for each certificate that the server sees.
const seen = new Set()
for (;;) {
  const { rows } = await pool.query('SELECT client_dn, client_serial FROM pg_stat_ssl WHERE pid = pg_backend_pid()')
  const [{ client_dn: subject, client_serial: serial }] = rows
  if (!seen.has(serial)) console.log(`certificate ${seen.add(serial).size}: logged in as ${subject}`)
  await sleep(200)
}

import { readFile } from 'node:fs/promises'
import { postgresStore } from 'leastwise/stores'
import pg from 'pg'

function openStore(connectionString) {
  const pool = new pg.Pool({
    connectionString,
    allowExitOnIdle: true,
    connectionTimeoutMillis: 30_000,
    query_timeout: 30_000,
  })
  pool.on('error', (error) => console.error(error.message))
  return postgresStore(pool, { prefix: 'fleet.' })
}

const { DATABASE_URL, NODE_NAME = 'server' } = process.env
export const store = DATABASE_URL ? openStore(DATABASE_URL) : null
export const directory = `data/${NODE_NAME}`
export const unlockKey = await readFile('unlock.key', 'utf8')

const evolve = (state, change) => ({ ...state, ...change })
export const notes = { unlockKey, initial: {}, evolve }

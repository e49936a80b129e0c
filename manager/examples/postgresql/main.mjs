// A PostgreSQL server as a service, and a client that gets another login while its 50 connections work. Two roles take turns.
import { randomBytes } from 'node:crypto'
import { chmod, mkdir, readFile, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { openManager, openNode } from 'leastwise'
import pg from 'pg'

if (process.platform !== 'linux') throw new Error('this example needs Linux, because it gives a program a secret file')
const directory = resolve(process.argv[2] ?? 'data')
const host = join(directory, 'postgresql') // of its socket and its data
await mkdir(host, { recursive: true })
await chmod(host, 0o1777) // where this program is root, the server has a user of its own
const newPassword = () => randomBytes(24).toString('base64url')

const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
const { token } = await manager.tokens.create({ role: 'worker' })
// Under root, a program reaches a directory in /tmp or /var/tmp only if all of that is shared.
const temporaryParents = ['/tmp', '/var/tmp'].filter((path) => host.startsWith(`${path}/`))
const share = process.geteuid() === 0 ? [host, ...temporaryParents] : [host]
// `allowNoIsolation` lets this example run where programs cannot be isolated. In production, leave it out.
const options = { managers: [manager.address], token, share, allowNoIsolation: true }
const node = await openNode({ directory: join(directory, 'node'), ...options })

// The client. Its pool stays, and each new connection has the login that is valid then.
let isOver = false
node.run(async (task) => {
  let login = JSON.parse(task.secret('login'))
  const follow = async () => {
    for await (const value of task.secrets.watch('login')) login = JSON.parse(value)
  }
  class Client extends pg.Client {
    constructor(options) {
      super({ ...options, ...login })
    }
  }
  const pool = new pg.Pool({ host, database: 'postgres', max: 50, Client })
  pool.on('error', (error) => console.error(error.message))
  // The server does not list a login that is still in flight. So its role may be closed meanwhile: take the new one.
  const connect = async (tried = login) =>
    await pool.connect().catch(async (error) => {
      if (!['28000', '28P01'].includes(error.code) || login === tried) throw error
      return await connect()
    })
  let queries = 0
  const work = async () => {
    while (!isOver) {
      const client = await connect()
      await client.query('SELECT pg_sleep(0.005)')
      queries += 1
      client.release(queries % 10 === 0) // now and then a new connection
    }
  }
  follow()
  await Promise.all(Array.from({ length: 50 }, work)) // throws if a single query has failed
  await pool.end()
  return { message: `${queries} queries, none failed, the last as ${login.user}` }
})

const password = newPassword()
await manager.secrets.create({ name: 'password', value: password })
await manager.services.apply({
  name: 'postgresql',
  nodeId: node.id, // its data is on this node
  command: ['sh', '-c', await readFile(new URL('server.sh', import.meta.url), 'utf8')],
  secrets: { 'postgres-password': 'password' },
  env: { PGDATA: join(host, 'data'), POSTGRES_PASSWORD_FILE: '/run/secrets/postgres-password' },
})

const connect = async () => {
  for (const end = Date.now() + 90_000; ;) {
    const client = new pg.Client({ host, user: 'postgres', password, database: 'postgres' })
    client.on('error', (error) => console.error(error.message))
    try {
      await client.connect()
      return client
    } catch (error) {
      const { reason } = manager.services.inspect('postgresql')
      if (!['ENOENT', 'ECONNREFUSED', '57P03'].includes(error.code) || reason?.includes('failing') || Date.now() > end)
        throw new Error(reason, { cause: error })
      await pause(100)
    }
  }
}
const admin = await connect()
const give = async (user) => {
  const login = { user, password: newPassword() }
  await admin.query(`ALTER ROLE ${user} LOGIN PASSWORD '${login.password}'`)
  return JSON.stringify(login)
}
await admin.query('CREATE ROLE shop_a; CREATE ROLE shop_b')

await manager.secrets.create({ name: 'login', value: await give('shop_a') })
const shop = await manager.tasks.create({ nodeId: node.id, spec: {}, secrets: { login: 'login' } })
let hasEnded = false
const ended = manager.tasks.ended(shop.id).finally(() => {
  hasEnded = true
})
const waitForUse = async (user, isUsed) => {
  const sessions = async () => (await admin.query('SELECT FROM pg_stat_activity WHERE usename = $1', [user])).rowCount
  while (!hasEnded && Boolean(await sessions()) !== isUsed) await pause(50)
}
await waitForUse('shop_a', true)
await pause(1000)

// The change: the other role gets a password, the client gets the role, and the former role goes when nobody uses it.
await manager.secrets.update('login', await give('shop_b'))
await waitForUse('shop_b', true) // the client has the new login
await waitForUse('shop_a', false)
await admin.query('ALTER ROLE shop_a NOLOGIN PASSWORD NULL')
await pause(1000)
isOver = true
const { state, message } = await ended
console.log(`${state}: ${message}`)

await admin.end()
await manager.services.remove('postgresql')
await node.close()
await manager.close()
await rm(host, { recursive: true })
process.exitCode = state === 'complete' ? 0 : 1

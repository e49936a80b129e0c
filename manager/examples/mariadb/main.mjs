// A MariaDB server as a service, and a client that gets another password while its 50 connections work. The account has both passwords meanwhile.
import { randomBytes } from 'node:crypto'
import { chmod, mkdir, readFile, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { openManager, openNode } from 'leastwise'
import mysql from 'mysql2/promise'

if (process.platform !== 'linux') throw new Error('this example needs Linux, because it gives a program a secret file')
const directory = resolve(process.argv[2] ?? 'data')
const place = join(directory, 'mariadb')
const socketPath = join(place, 'socket')
await mkdir(place, { recursive: true })
await chmod(place, 0o1777) // where this program is root, the server has a user of its own
const newPassword = () => randomBytes(24).toString('base64url')

const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
const { token } = await manager.tokens.create({ role: 'worker' })
// Under root, a program reaches a directory in /tmp or /var/tmp only if all of that is shared.
const temporaryParents = ['/tmp', '/var/tmp'].filter((path) => place.startsWith(`${path}/`))
const share = process.geteuid() === 0 ? [place, ...temporaryParents] : [place]
// `allowNoIsolation` lets this example run where programs cannot be isolated. In production, leave it out.
const options = { managers: [manager.address], token, share, allowNoIsolation: true }
const node = await openNode({ directory: join(directory, 'node'), ...options })

// The client. Its pool stays, and each new connection has the password that is valid then.
let isOver = false
node.run(async (task) => {
  const pool = mysql.createPool({ socketPath, user: 'shop', connectionLimit: 50 })
  const { connectionConfig } = pool.pool.config
  connectionConfig.password = task.secret('shop-password').toString()
  const follow = async () => {
    for await (const value of task.secrets.watch('shop-password')) connectionConfig.password = value.toString()
  }
  // A login that is still in flight when the former password goes is repeated with the new one.
  const connect = async (tried = connectionConfig.password) =>
    await pool.getConnection().catch(async (error) => {
      if (error.code !== 'ER_ACCESS_DENIED_ERROR' || connectionConfig.password === tried) throw error
      return await connect()
    })
  let queries = 0
  const work = async () => {
    while (!isOver) {
      const connection = await connect()
      await connection.query('SELECT SLEEP(0.005)')
      queries += 1
      if (queries % 10 === 0)
        connection.destroy() // now and then a new connection
      else connection.release()
    }
  }
  follow()
  await Promise.all(Array.from({ length: 50 }, work)) // throws if a single query has failed
  await pool.end()
  return { message: `${queries} queries, none failed` }
})

const password = newPassword()
await manager.secrets.create({ name: 'password', value: password })
await manager.services.apply({
  name: 'mariadb',
  nodeId: node.id, // its data is on this node
  command: ['sh', '-c', await readFile(new URL('server.sh', import.meta.url), 'utf8')],
  secrets: { 'mysql-root-password': 'password' },
  env: { DATA: join(place, 'data'), MYSQL_ROOT_PASSWORD_FILE: '/run/secrets/mysql-root-password' },
})

const connect = async () => {
  for (const end = Date.now() + 90_000; ;) {
    try {
      const connection = await mysql.createConnection({ socketPath, user: 'root', password })
      connection.on('error', (error) => console.error(error.message))
      return connection
    } catch (error) {
      const { reason } = manager.services.inspect('mariadb')
      if (!['ENOENT', 'ECONNREFUSED'].includes(error.code) || reason?.includes('failing') || Date.now() > end)
        throw new Error(reason, { cause: error })
      await pause(100)
    }
  }
}
const admin = await connect()
const account = 'USER shop@localhost IDENTIFIED VIA mysql_native_password USING PASSWORD(?)'
const [first, second] = [newPassword(), newPassword()]

await admin.query(`CREATE ${account}`, [first])
await manager.secrets.create({ name: 'shop-password', value: first })
const client = await manager.tasks.create({ nodeId: node.id, spec: {}, secrets: { 'shop-password': 'shop-password' } })
await pause(1000)

// The change: the account gets a second password, the client takes it up, and the first one goes.
await admin.query(`ALTER ${account} OR mysql_native_password USING PASSWORD(?)`, [first, second])
await manager.secrets.update('shop-password', second)
const hasTaken = ({ taskId, version, state }) => taskId === client.id && version === 2 && state === 'taken'
while (!manager.secrets.receipts().some(hasTaken)) await pause(50)
await admin.query(`ALTER ${account}`, [second])
await pause(1000)
isOver = true

const { state, message } = await manager.tasks.ended(client.id)
console.log(`${state}: ${message}`)

await admin.end()
await manager.services.remove('mariadb')
await node.close()
await manager.close()
await rm(place, { recursive: true })
process.exitCode = state === 'complete' ? 0 : 1

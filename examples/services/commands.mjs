// The operator's changes. Each can be repeated after an interruption.
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { billingTaskId, buildRelease, parseBillingTaskId } from './releases.mjs'
import { BILLING_PORTS, SHOP_URL, STATUS_URL, ZONE } from './settings.mjs'

const PATIENCE_MS = 120_000
/** `connectionTimeoutMillis` of `billing`. */
const LOGIN_MS = 5000

/** Repeats a check until it passes. A check that throws has not passed yet. */
export async function waitFor(subject, check) {
  const deadline = performance.now() + PATIENCE_MS
  let cause
  while (performance.now() < deadline) {
    try {
      if (await check()) return
    } catch (error) {
      cause = error
    }
    await sleep(200)
  }
  throw new Error(`gave up waiting for ${subject}`, { cause })
}

/** An instance of `billing` answers only if nginx reaches it, and if it reaches the database. */
async function readStatus(port) {
  const response = await fetch(`${STATUS_URL}/${port}`, { signal: AbortSignal.timeout(10_000) })
  return await response.json()
}

/** Opens the shop's database as its administrator. Only one command at a time has such a connection. */
export async function lockShop() {
  const client = new pg.Client(SHOP_URL)
  client.on('error', (error) => console.error(error.message))
  await client.connect()
  await client.query("SELECT pg_advisory_lock(hashtext('operator'))")
  return { query: client.query.bind(client), [Symbol.asyncDispose]: () => client.end() }
}

/** Replaces one instance at a time. If the new version does not answer, the other instance keeps the old one. */
export async function deploy({ pool }, version) {
  await using _lock = await lockShop()
  buildRelease(version)
  for (const port of BILLING_PORTS) {
    await pool.query(
      "INSERT INTO wanted_tasks VALUES ($1, $2, 'billing') ON CONFLICT (slot) DO UPDATE SET task_id = $2",
      [`billing-${port}`, billingTaskId(port, version)],
    )
    await waitFor(`${version} on port ${port}`, async () => (await readStatus(port)).version === version)
  }
  return `billing runs ${version}`
}

/** A user of PostgreSQL has only one password. So each password gets a new user, and both work for a while. */
export async function changePassword({ secrets }) {
  await using shop = await lockShop()
  const user = `billing_${Date.now()}`
  const password = randomBytes(24).toString('hex')
  await shop.query(`CREATE ROLE ${user} LOGIN PASSWORD '${password}' IN ROLE billing`)
  await secrets.put('billing-login', JSON.stringify({ user, password }), { zones: [ZONE], services: ['billing'] })

  const instances = (await secrets.grants()).filter(({ service }) => service === 'billing')
  for (const { taskId } of instances) {
    const { port } = parseBillingTaskId(taskId)
    await waitFor(`the new password on port ${port}`, async () => (await readStatus(port)).user === user)
  }
  // A login with the previous password may still be under way.
  if (instances.length > 0) await sleep(LOGIN_MS)

  const { rows: previousUsers } = await shop.query(
    "SELECT rolname FROM pg_roles WHERE rolname ~ '^billing_[0-9]+$' AND rolcanlogin AND rolname <> $1",
    [user],
  )
  for (const { rolname } of previousUsers) await shop.query(`ALTER ROLE ${rolname} NOLOGIN PASSWORD NULL`)
  return 'billing has a new password'
}

export async function rotateRoot({ ca }) {
  if (ca.nextRoot === null) await ca.rotateRoot()
  await waitFor('each node to confirm the new root', () => ca.nextRoot === null)
  return 'the cluster has a new root'
}

/** The task finishes its open requests, and a replica grants it again. */
export async function restart({ secrets }, taskId) {
  const isGranted = (await secrets.grants()).some((grant) => grant.taskId === taskId)
  if (!isGranted) throw new Error(`there is no task ${taskId}`)
  await secrets.release(taskId)
  return `${taskId} is released`
}

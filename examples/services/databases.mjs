// Runs the two PostgreSQL servers of the demo. In production, systemd does that, and the worker calls `systemctl`.
//
// `store` has the state of the replicas. It needs no service, so the cluster can start without one.
// `shop` has the invoices. It is the service `db`, and starts when the worker has handed it a certificate.
import { execFile, execFileSync } from 'node:child_process'
import { appendFileSync, chownSync, existsSync, globSync, mkdirSync, writeFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { inData, SHOP_PORT } from './settings.mjs'

const PATH = [process.env.PATH, ...globSync('/usr/lib/postgresql/*/bin')].join(':')
const link = inData('db-identity')

// PostgreSQL refuses to run as root.
const idOfPostgres = (flag) => Number(execFileSync('id', [flag, 'postgres']))
const owner = process.getuid() === 0 ? { uid: idOfPostgres('-u'), gid: idOfPostgres('-g') } : undefined

async function runTool(name, command, ...args) {
  await promisify(execFile)(command, args, { ...owner, cwd: '/', env: { PATH, PGDATA: inData(name) } })
}

const isRunning = (name) => existsSync(inData(name, 'postmaster.pid'))

/** Only the owner of the directory, and root, can reach the socket in it. */
async function createDatabase(name, settings, logins = '') {
  mkdirSync(inData(name), { mode: 0o700 })
  if (owner !== undefined) chownSync(inData(name), owner.uid, owner.gid)
  await runTool(name, 'initdb', '--username=postgres', '--no-sync')
  appendFileSync(inData(name, 'postgresql.conf'), `unix_socket_directories = '${inData(name)}'\n${settings}\n`)
  writeFileSync(inData(name, 'pg_hba.conf'), `local all postgres trust\n${logins}\n`)
}

export async function createDatabases() {
  await createDatabase('store', "listen_addresses = ''\nport = 5432")
  const settings = `
    listen_addresses = '127.0.0.1'
    port = ${SHOP_PORT}
    ssl = on
    ssl_cert_file = '${link}/service.pem'
    ssl_key_file = '${link}/service.pem'
    ssl_ca_file = '${link}/service-ca.pem'`
  // A login needs both the certificate of a service and the password, which only `billing` gets.
  await createDatabase('shop', settings, 'hostssl postgres +billing 127.0.0.1/32 scram-sha-256 clientcert=verify-ca')
}

export async function startDatabase(name) {
  await runTool(name, 'pg_ctl', 'start', '--log', inData(name, 'log'))
}

export async function stopDatabases() {
  for (const name of ['shop', 'store'].filter(isRunning)) await runTool(name, 'pg_ctl', 'stop')
}

/** The settings of `handOver` for the service `db`. */
export const shopDaemon = {
  link,
  owner,
  reload: () => (isRunning('shop') ? runTool('shop', 'pg_ctl', 'reload') : startDatabase('shop')),
}

import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createSecureContext } from 'node:tls'
import { freePort } from '../free-port.ts'
import { cpuMs } from '../process-use.ts'
import { Client, type Key, pooledSend } from './client.ts'
import { type FleetSide, kill, POLL_MS, VALUE, type Worker, whenReady } from './side.ts'

interface VaultResponse {
  readonly keys: readonly string[]
  readonly root_token: string
  readonly auth: { readonly client_token: string }
  readonly data: { readonly certificate: string; readonly value: string }
}

const NEW_CERTIFICATE =
  'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.pem -subj /CN=vault -addext subjectAltName=DNS:swarm-manager'
const POLICY = `path "pki/sign/node" { capabilities = ["update"] }
path "pki/sign/service" { capabilities = ["update"] }
path "kv/*" { capabilities = ["read"] }
path "auth/token/revoke-self" { capabilities = ["update"] }`
const SIGN = 'POST /v1/pki/sign/node'

/** Returns what this machine lacks for a comparison with Vault, or null. */
export const vaultLack = (): string | null =>
  ['vault', 'openssl'].some((name) => spawnSync(name, ['version']).status !== 0) || cpuMs(process.pid) === null
    ? 'it needs Linux, openssl, and vault on the PATH: conda-forge has it'
    : null

/** Starts Vault with Raft storage, TLS, its PKI, login by certificate, and version 1 of its KV engine. */
async function startVault(cwd: string) {
  const [port, raftPort, path] = [await freePort(), await freePort(), join(cwd, 'raft')]
  mkdirSync(path)
  execFileSync('openssl', NEW_CERTIFICATE.split(' '), { cwd, stdio: 'ignore' })
  const tls = { tls_cert_file: 'tls.pem', tls_key_file: 'tls.key' }
  const config = {
    storage: { raft: { path, node_id: 'one', performance_multiplier: '1' } },
    listener: { tcp: { address: `127.0.0.1:${port}`, cluster_address: `127.0.0.1:${raftPort}`, ...tls } },
    api_addr: `https://127.0.0.1:${port}`,
    cluster_addr: `https://127.0.0.1:${raftPort}`,
    disable_mlock: true,
    log_level: 'error',
  }
  writeFileSync(join(cwd, 'vault.json'), JSON.stringify(config))
  const ca = readFileSync(join(cwd, 'tls.pem'), 'utf8')
  const anonymous = { port, at: 0, secureContext: createSecureContext({ ca }) }
  const send = pooledSend(() => anonymous)
  let child: ChildProcess
  let first: VaultResponse | undefined
  const admin = async (route: string, message?: object, method = 'POST'): Promise<VaultResponse> =>
    (await send(`${method} /v1/${route}`, message, first?.root_token)) as VaultResponse
  const start = async (): Promise<void> => {
    const env = { PATH: process.env['PATH'], HOME: cwd, CHECKPOINT_DISABLE: '1', DBUS_SESSION_BUS_ADDRESS: 'disabled:' }
    child = spawn('vault', ['server', '-config=vault.json'], { cwd, env, stdio: 'ignore' })
    first ??= await whenReady(async () => await admin('sys/init', { secret_shares: 1, secret_threshold: 1 }))
    await whenReady(async () => await admin('sys/unseal', { key: first?.keys[0] }))
    await whenReady(async () => await admin('sys/mounts', undefined, 'GET'))
  }
  process.once('exit', () => child.kill('SIGKILL'))
  await start()
  for (const type of ['pki', 'kv']) await admin(`sys/mounts/${type}`, { type })
  const { certificate } = (
    await admin('pki/root/generate/internal', { common_name: 'root', key_type: 'ec', ttl: '700h' })
  ).data
  await admin('pki/roles/node', { allow_any_name: true, key_type: 'ec', ttl: '24h', use_csr_common_name: false })
  const serviceNames = {
    allow_any_name: true,
    allowed_uri_sans: 'spiffe://*',
    use_csr_common_name: false,
    use_csr_sans: false,
  }
  await admin('pki/roles/service', { ...serviceNames, key_type: 'ec', ttl: '1h', no_store: true })
  await admin('sys/policies/acl/node', { policy: POLICY })
  await admin('sys/auth/cert', { type: 'cert' })
  await admin('auth/cert/certs/node', { certificate, token_policies: ['node'], token_no_default_policy: true })
  await admin('kv/db', { value: VALUE })
  return { ca, anonymous, admin, start, pid: () => child.pid!, [Symbol.asyncDispose]: async () => await kill(child) }
}

/**
 * A worker has the root already, gets its certificate for a token that counts its uses, and logs in with it. A task
 * gets a token of its own, reads with it, and revokes it, all on open connections. Vault cannot push, so an idle worker
 * reads its secret as often as ours gets a heartbeat.
 */
export async function startVaultSide(directory: string, keys: readonly Key[]): Promise<FleetSide> {
  const { ca, anonymous, admin, ...server } = await startVault(directory)
  const workers: (Worker & { readonly token: string })[] = []
  const createToken = async (more = {}): Promise<string> =>
    (await admin('auth/token/create', { policies: ['node'], no_default_policy: true, ...more })).auth.client_token
  const counted = await createToken({ num_uses: 100_000 })
  const request = (at: number, csr = keys[at]!.csr): object => ({ csr, common_name: `n${at}` })
  const clientOf = (at: number, signed: unknown): Client =>
    new Client({
      ...anonymous,
      at,
      secureContext: keys[at]!.contextWith((signed as VaultResponse).data.certificate, ca),
    })
  const read = async (at: number, token = workers[at]!.token): Promise<void> => {
    workers[at]!.value = (
      (await workers[at]!.client.send('GET /v1/kv/db', undefined, token)) as VaultResponse
    ).data.value
  }
  return {
    ...{ ...server, name: 'Vault', workers, pauseMs: POLL_MS, read, connect: read, watch: read },
    cpu: () => cpuMs(server.pid()) ?? 0,
    put: async (name, value) => await admin(`kv/${name}`, { value }),
    remove: async (name) => await admin(`kv/${name}`, undefined, 'DELETE'),
    enrol: async (at) => {
      workers[at] = { client: clientOf(at, await admin('pki/sign/node', request(at))), token: await createToken() }
    },
    join: async (at) => {
      const client = clientOf(at, await new Client({ ...anonymous, at }).sendLast(SIGN, request(at), counted))
      const { auth } = (await client.sendLast('POST /v1/auth/cert/login', { name: 'node' })) as VaultResponse
      workers[at] = { client, token: auth.client_token }
    },
    renew: async (at, { csr }) => await workers[at]!.client.sendLast(SIGN, request(at, csr), workers[at]!.token),
    addServices: async (at) => {
      const { client, token } = workers[at]!
      return await Promise.resolve(async (position: number, { csr }: Key) => {
        const names = { common_name: `service-${position}`, uri_sans: `spiffe://cluster/service/service-${position}` }
        return await client.send('POST /v1/pki/sign/service', { csr, ...names }, token)
      })
    },
    job: async (name, value) => {
      await admin(`kv/${name}`, { value })
      await admin('auth/token/revoke', { token: await createToken() })
      await admin(`kv/${name}`, undefined, 'DELETE')
    },
    task: async (at) => {
      const token = await createToken()
      await read(at, token)
      await workers[at]!.client.send('POST /v1/auth/token/revoke-self', {}, token)
    },
  }
}

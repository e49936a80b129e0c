// The blocks on etcd, beside PostgreSQL and Vault. The CPU time of each database counts.
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { etcdClient } from 'leastwise/stores'
import { type Cost, callEach, costsInTurns, roundsOf, shareRow } from '../blocks/compare.ts'
import { freePort } from '../free-port.ts'
import { startPostgres } from '../postgres/servers.ts'
import { cpuMs } from '../process-use.ts'
import { type Area, type Row, valueRow } from '../row.ts'
import { createKeys, type Key } from './client.ts'
import { fillFleet, runFleets, untilAll } from './live-fleet.ts'
import { startOnPostgres, startOurSide } from './our-side.ts'
import { CALLERS, type FleetSide, kill, POLL_MS, runDirectory, VALUE, whenReady } from './side.ts'
import { startVaultSide, vaultLack } from './vault-side.ts'

const WORKERS = Number(process.env['BENCH_NODES'] ?? 1000)
const GOAL = 0.5
const NEW_CERTIFICATE =
  'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out cert -subj /CN=etcd -addext subjectAltName=IP:127.0.0.1'
const TLS_FLAGS = ['cert-file=cert', 'key-file=key', 'trusted-ca-file=cert', 'client-cert-auth']

async function freeUrls(count: number): Promise<readonly string[]> {
  const urls: string[] = []
  while (urls.length < count) urls.push(`https://127.0.0.1:${await freePort()}`)
  return urls
}

/** The members have their defaults, and TLS with client certificates on each connection. */
async function startOnEtcd(memberCount: number, parent: string, keys: readonly Key[]) {
  const cwd = join(parent, `etcd-${memberCount}`)
  mkdirSync(cwd)
  execFileSync('openssl', NEW_CERTIFICATE.split(' '), { cwd, stdio: 'ignore' })
  const endpoints = await freeUrls(memberCount)
  const peerUrls = await freeUrls(memberCount)
  const members = endpoints.map((url, at) => {
    const flags = [
      ...[`--name=m${at}`, `--initial-cluster=${peerUrls.map((peerUrl, each) => `m${each}=${peerUrl}`).join()}`],
      ...[`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`],
      ...[`--listen-peer-urls=${peerUrls[at]}`, `--initial-advertise-peer-urls=${peerUrls[at]}`],
      ...TLS_FLAGS.flatMap((flag) => [`--${flag}`, `--peer-${flag}`]),
    ]
    return spawn('etcd', flags, { cwd, stdio: 'ignore' })
  })
  process.once('exit', () => {
    for (const member of members) member.kill('SIGKILL')
  })
  const cert = readFileSync(join(cwd, 'cert'), 'utf8')
  const tls = { trustBundle: cert, certificateChain: cert, privateKey: readFileSync(join(cwd, 'key'), 'utf8') }
  await using client = etcdClient({ endpoints, tls })
  await whenReady(async () => await client.range({ key: 'ready' }, { signal: AbortSignal.timeout(5000) }))

  const databaseCpu = (): number => members.reduce((sum, { pid }) => sum + (cpuMs(pid!) ?? 0), 0)
  const side = await startOurSide(`etcd with ${memberCount}`, parent, keys, { etcd: { endpoints, tls }, databaseCpu })
  return {
    ...side,
    databaseCpu,
    [Symbol.asyncDispose]: async () => {
      await side[Symbol.asyncDispose]()
      await Promise.all(members.map(kill))
    },
  }
}

/** Vault is the last side. It has one member, so the goal is for the first side, which has one too. */
const besideVault = (job: string, costs: readonly Cost[]): readonly Row[] =>
  costs
    .slice(0, -1)
    .map((cost, at) => shareRow(`${job}, ${cost.name}`, cost, costs.at(-1)!, at === 0 ? GOAL : undefined))

export const etcd: Area = async function* (effort) {
  using run = runDirectory()
  await using postgres = await startPostgres(run.path)
  const hasDatabases = postgres !== null && spawnSync('etcd', ['--version']).status === 0
  const absent = vaultLack()
  if (absent !== null || !hasDatabases) {
    yield {
      job: 'the blocks on etcd',
      versus: 'Vault',
      absent: absent ?? "it needs Debian's etcd-server and postgresql",
    }
    return
  }
  const keys = await createKeys(WORKERS)
  const rounds = roundsOf(effort)
  await using one = await startOnEtcd(1, run.path, keys)
  await using three = await startOnEtcd(3, run.path, keys)
  await using stored = await startOnPostgres(postgres, run.path, keys)
  await using vault = await startVaultSide(run.path, keys)
  const sides = [one, three, stored, vault]

  async function compareCall(
    job: string,
    calls: number,
    callers: number,
    call: (side: FleetSide, at: number) => unknown,
  ) {
    const costs = await costsInTurns(sides, rounds, async (side, round) => {
      const before = side.cpu()
      await callEach(round * calls, (round + 1) * calls, callers, (at) => call(side, at))
      return (side.cpu() - before) / calls
    })
    return besideVault(job, costs)
  }
  yield* await compareCall(
    'join',
    Math.min(64, Math.floor(WORKERS / rounds)),
    CALLERS,
    async (side, at) => await side.join(at),
  )
  yield* await compareCall(
    `put by ${CALLERS} callers`,
    300,
    CALLERS,
    async (side, at) => await side.put(`a${at}`, VALUE),
  )
  yield* await compareCall('put by one caller', 100, 1, async (side, at) => await side.put(`b${at}`, VALUE))

  for (const side of sides) await fillFleet(side, WORKERS)
  using _fleets = runFleets(sides, POLL_MS)
  for (const side of sides) await untilAll(side, ({ value }) => value === VALUE)
  await sleep(2 * POLL_MS)
  const before = sides.map(({ cpu }) => cpu())
  const beforeInEtcd = [one, three].map(({ databaseCpu }) => databaseCpu())
  // In two minutes, each poll gets eleven heartbeats and one response.
  await sleep(12 * POLL_MS)
  const idleMinute = sides.map(({ name, cpu }, at) => ({ name, ms: [(cpu() - before[at]!) / 2] }))
  yield* besideVault(`an idle minute of ${WORKERS} workers`, idleMinute)
  for (const [at, { name, databaseCpu }] of [one, three].entries())
    yield valueRow(`of that in the members, ${name}`, 'CPU time', (databaseCpu() - beforeInEtcd[at]!) / 2, 'ms')
}

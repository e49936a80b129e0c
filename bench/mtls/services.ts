// The server's CPU time for the certificate of a service, beside Vault's PKI. Both sides get the same requests on the
// same connections: a worker opens one, renews its services in turn, and closes it. Neither side stores a certificate.

import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets, receiveSecrets, type StartingTask } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { callEach, costsInTurns, roundsOf, shareRow } from '../blocks/compare.ts'
import { summarize } from '../harness.ts'
import { startPostgres } from '../postgres/servers.ts'
import { type Area, type Row, valueRow } from '../row.ts'
import { createKeys, type Key } from './client.ts'
import { startOnPostgres, startOurSide } from './our-side.ts'
import { CALLERS, type FleetSide, runDirectory } from './side.ts'
import { startVaultSide, vaultLack } from './vault-side.ts'

const WORKERS = Number(process.env['BENCH_NODES'] ?? 1000)
const SERVICES = 10
const CHANGES = 50
/** A server has run for hours when most renewals come, so its code is compiled. */
const WARM_UP_WORKERS = 300

async function prepareSide(side: FleetSide, keys: readonly Key[]) {
  const renewals: ((position: number, key: Key) => Promise<unknown>)[] = []
  await callEach(0, WORKERS, CALLERS, async (at) => {
    await side.enrol(at)
    renewals[at] = await side.addServices(at, SERVICES)
  })
  const renew = async (at: number, count: number): Promise<void> => {
    for (let position = 0; position < count; position += 1)
      await renewals[at]!(position, keys[(at + position) % WORKERS]!)
    side.workers[at]!.client.close()
  }
  // A grant gets at most 30 certificates a minute.
  const warmUps = Math.min(WARM_UP_WORKERS, 20 * WORKERS)
  await callEach(0, warmUps, Math.min(CALLERS, WORKERS), async (at) => await renew(at % WORKERS, SERVICES))
  return { name: side.name, cpu: side.cpu, renew }
}

/** Returns the time from the call of `secrets.put` to that of the listener, with a real worker in this process. */
async function timeOfChange(): Promise<Row> {
  const storage = { store: memoryStore(), unlockKey: generateUnlockKey() }
  await using ca = await openCa(storage)
  await using tokens = await openJoinTokens({ ...storage, trustBundle: () => ca.trustBundle })
  await using secrets = await openSecrets({ ...storage, ca })
  await using identity = await openIdentity({ store: memoryStore(), ca })
  await using server = identity.serveHttps({ tokens, secrets })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const { token } = await tokens.create({ role: 'worker' })
  await using worker = await openIdentity({ store: memoryStore(), url, token })

  let heard = Promise.withResolvers<void>()
  const run = async (task: StartingTask): Promise<void> => {
    task.onChange(() => heard.resolve())
    heard.resolve()
    await once(task.signal, 'abort')
  }
  const stop = new AbortController()
  const receiving = receiveSecrets({ identity: worker, run, signal: stop.signal })
  await secrets.put('db', 'first')
  await secrets.grant({ taskId: 'web', nodeId: worker.nodeId, files: { db: 'db' }, service: 'web' })
  await heard.promise
  const times: number[] = []
  while (times.length < CHANGES) {
    heard = Promise.withResolvers()
    const began = performance.now()
    await Promise.all([secrets.put('db', `value ${times.length}`), heard.promise])
    times.push(performance.now() - began)
  }
  stop.abort()
  await receiving
  const { median, spread } = summarize(times)
  return { ...valueRow('from secrets.put to task.onChange', 'elapsed time', median, 'ms'), spread }
}

export const services: Area = async function* (effort) {
  const absent = vaultLack()
  if (absent !== null) {
    yield { job: "a service's certificate", versus: 'Vault', absent }
    return
  }
  yield await timeOfChange()
  using run = runDirectory()
  const keys = await createKeys(WORKERS)
  await using postgres = await startPostgres(run.path)
  await using plain = await startOurSide('a directory', run.path, keys)
  await using stored = postgres && (await startOnPostgres(postgres, run.path, keys))
  await using vault = await startVaultSide(run.path, keys)
  const sides = []
  for (const side of [plain, stored, vault]) if (side !== null) sides.push(await prepareSide(side, keys))

  const rounds = roundsOf(effort)
  const workers = Math.floor(WORKERS / rounds)
  for (const count of [SERVICES, 1]) {
    const costs = await costsInTurns(sides, rounds, async ({ cpu, renew }, round) => {
      const before = cpu()
      // The renewals of different workers seldom meet, so there is one caller.
      await callEach(round * workers, (round + 1) * workers, 1, async (at) => await renew(at, count))
      return (cpu() - before) / workers / count
    })
    for (const cost of costs.slice(0, -1)) {
      const goal = count === SERVICES && cost.name === plain.name ? 0.5 : undefined
      yield shareRow(`a service's certificate, ${count} on a connection, ${cost.name}`, cost, costs.at(-1)!, goal)
    }
  }
}

import { once } from 'node:events'
import { rmSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { createServer, request } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { createCsr } from 'leastwise/identity'
import { createManualClock, createNodeKey, memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets, receiveSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { diskDirectory } from '../disk-directory.ts'
import { type Effort, rotated, summarize } from '../harness.ts'
import type { Area, Row } from '../row.ts'

const FLEETS = [100, 1000] as const
const VALUE = 'v'.repeat(64)
const idOf = (at: number): string => String(at).padStart(25, 'n')

function processorMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/** Each node has a task with a secret of its own, and a waiting request. The clock stands still, so none times out. */
async function openFleet(size: number) {
  const shared = { store: memoryStore(), unlockKey: generateUnlockKey(), clock: createManualClock() }
  const ca = await openCa(shared)
  const secrets = await openSecrets({ ...shared, ca })
  const peerOf = (at: number) => ({ nodeId: idOf(at % size), clusterId: ca.clusterId })
  const tagOf = (answer: string): string => (JSON.parse(answer) as { tag: string }).tag
  const waiting: Promise<string>[] = []
  const wait = (at: number, answer: string): void => {
    waiting[at] = secrets.assignments(peerOf(at), tagOf(answer))
    waiting[at].catch(() => undefined)
  }
  for (let at = 0; at < size; at += 1) {
    await ca.sign(await createCsr(createNodeKey()), { nodeId: idOf(at), role: 'worker', zone: 'pay' })
    await secrets.put(`s${at}`, VALUE, { zones: ['pay'] })
    await secrets.grant({ taskId: `t${at}`, nodeId: idOf(at), files: { key: `s${at}` } })
    wait(at, await secrets.assignments(peerOf(at)))
  }
  let count = 0
  const jobs = {
    put: async (): Promise<void> => {
      const at = (count += 1) % size
      await secrets.put(`s${at}`, `${VALUE}${count}`)
      wait(at, await waiting[at]!)
    },
    assignments: async (): Promise<void> => {
      await secrets.assignments(peerOf((count += 1)))
    },
  }
  return { jobs, close: async () => await secrets.close().finally(ca.close) }
}

async function* growth({ rounds, sliceMs }: Effort): AsyncGenerator<Row, void, void> {
  const fleets = [await openFleet(FLEETS[0]), await openFleet(FLEETS[1])]
  // A round has many calls, so that the periodic snapshots of both fleets count.
  const calls = 4 * sliceMs
  for (const [name, job] of [
    ['put', '`put` and its answer to a waiting node'],
    ['assignments', '`assignments`'],
  ] as const) {
    const costs = new Map(fleets.map((fleet) => [fleet, [] as number[]]))
    for (let round = -1; round < rounds; round += 1)
      for (const fleet of rotated(fleets, round + 1)) {
        const began = processorMs()
        for (let call = 0; call < calls; call += 1) await fleet.jobs[name]()
        if (round >= 0) costs.get(fleet)!.push((processorMs() - began) / calls)
      }
    const [few, many] = [...costs.values()] as [number[], number[]]
    const [fewMs, manyMs] = [few, many].map((all) => all.reduce((sum, ms) => sum + ms) / rounds) as [number, number]
    yield {
      job: `${job}, ${FLEETS[1]} nodes, ${manyMs.toFixed(3)} ms of processor time`,
      versus: `${FLEETS[0]} nodes, ${fewMs.toFixed(3)} ms`,
      ...{ value: manyMs / fewMs, unit: 'of it', atMost: 1.5, median: manyMs },
      spread: summarize(many.map((ms, round) => ms / few[round]!)).spread,
    }
  }
  for (const { close } of fleets) await close()
}

/** The manager has a directory on the disk, and the worker asks over HTTPS. Both are in this process. */
async function* latency(directory: string, { sliceMs: tasks }: Effort): AsyncGenerator<Row, void, void> {
  const shared = { directory, unlockKey: generateUnlockKey() }
  await using ca = await openCa(shared)
  await using secrets = await openSecrets({ ...shared, ca })
  await using me = await openIdentity({ ...shared, ca })
  const answer = async (incoming: IncomingMessage): Promise<string> =>
    await secrets.assignments(me.peerOf(incoming, 'worker'), await text(incoming))
  const server = createServer(me.serverOptions(), (incoming, response) => {
    answer(incoming).then(
      (body) => response.end(body),
      () => response.destroy(),
    )
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const sign = async (csr: string): Promise<string> => await ca.sign(csr, { nodeId: idOf(0), role: 'worker' })
  await using identity = await openIdentity({
    store: memoryStore(),
    trustBundle: ca.trustBundle,
    join: sign,
    renew: sign,
  })
  const [stop, runs] = [new AbortController(), new EventTarget()]
  const ended = receiveSecrets({
    identity,
    signal: stop.signal,
    ask: async (after, options) => {
      const sent = request(url, { ...options, method: 'POST' }).on('error', () => undefined)
      runs.dispatchEvent(new Event('asked'))
      return await text(((await once(sent.end(after), 'response')) as [IncomingMessage])[0])
    },
    run: async ({ signal }) => {
      runs.dispatchEvent(new Event('started'))
      await once(signal, 'abort')
      runs.dispatchEvent(new Event('ended'))
    },
  })
  await secrets.put('key', VALUE)
  const [times, costs] = [[] as number[], [] as number[]]
  for (let at = 0; at < tasks; at += 1) {
    const [started, began, used] = [once(runs, 'started'), performance.now(), processorMs()]
    await Promise.all([secrets.grant({ taskId: 't', nodeId: identity.nodeId, files: { key: 'key' } }), started])
    times.push(performance.now() - began)
    costs.push(processorMs() - used)
    await Promise.all([
      once(runs, 'ended').then(async (): Promise<unknown> => await once(runs, 'asked')),
      secrets.release('t'),
    ])
  }
  stop.abort()
  await ended
  server.close().closeAllConnections()
  for (const [versus, figures] of [
    ['elapsed time', times],
    ['processor time', costs],
  ] as const) {
    const { median, spread } = summarize(figures)
    yield { job: 'from `grant` to the running task', versus, value: median, unit: 'ms', median, spread }
  }
}

/** `openSecrets` and `receiveSecrets`: the time to a running task, and whether a call grows with the fleet. */
export const blocks: Area = async function* (effort) {
  const directory = diskDirectory()
  try {
    yield* latency(directory, effort)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
  yield* growth(effort)
}

import { generateKeyPairSync, sign, verify } from 'node:crypto'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { join } from 'node:path'
import { diskDirectory } from '@leastwise/bench/disk-directory'
import { type Effort, rotated, summarize } from '@leastwise/bench/harness'
import type { Area, Row } from '@leastwise/bench/row'
import { type Node, openManager, openNode, type RequestVerifier } from 'leastwise'
import { measureRequestCost } from './request-cost.ts'

const ORIGIN = 'https://app.example'
const PATH = '/jobs?state=open'
/** The rounds before the measurement, in which the code is compiled. */
const WARM_UP_ROUNDS = 6
const AT_MOST = 3

interface Scenario {
  readonly job: string
  readonly verifier: RequestVerifier
  readonly method: string
  readonly body: string
}

/** Sends requests with fresh proofs to a server of `node:http`, and returns them as the server got them. */
async function receiveRequests(agent: Node, { method, body }: Scenario, count: number) {
  let sent = ''
  for (let made = 0; made < count; made += 1) {
    const { dpop } = await agent.http.headers({ method, url: ORIGIN + PATH, body })
    sent += `${method} ${PATH} HTTP/1.1\r\nhost: app.example\r\ndpop: ${dpop}\r\ncontent-length: ${body.length}\r\n\r\n${body}`
  }
  const requests: IncomingMessage[] = []
  const server = createServer((request) => {
    if (requests.push(request) === count) server.emit('all')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1')
  socket.write(sent)
  await once(server, 'all')
  const close = async (): Promise<void> => {
    socket.destroy()
    await once(server.close(), 'close')
  }
  return { requests, [Symbol.asyncDispose]: close }
}

const proofOf = ({ headers }: IncomingMessage): string => String(headers['dpop'])

/**
 * Returns a function that checks one P-256 signature of the signed bytes of each proof. The key and all bytes are ready
 * before it runs. The signatures are DER, because `verify` is fastest without options.
 */
function prepareBareChecks(proofs: readonly string[]): () => void {
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const checks = proofs.map((proof) => {
    const signed = Buffer.from(proof.slice(0, proof.lastIndexOf('.')))
    return { signed, signature: sign('sha256', signed, privateKey) }
  })
  return () => {
    for (const { signed, signature } of checks)
      if (!verify('sha256', signed, publicKey, signature)) throw new Error('a signature is wrong')
  }
}

/** The time and the processor time of all threads, in microseconds. */
type Cost = Readonly<Record<'processor time' | 'time', number>>

async function costOf(run: () => Promise<void> | void): Promise<Cost> {
  const [before, began] = [process.cpuUsage(), performance.now()]
  await run()
  const { user, system } = process.cpuUsage(before)
  return { time: (performance.now() - began) * 1000, 'processor time': user + system }
}

/** A proof is accepted only once, so each round makes its own. Both sides then check them one at a time. */
async function* measure(agent: Node, scenario: Scenario, { rounds, sliceMs }: Effort): AsyncGenerator<Row> {
  // A request takes about a millisecond to make, send and check on both sides.
  const count = sliceMs
  const [ours, bare]: [Cost[], Cost[]] = [[], []]
  for (let round = 0; round < WARM_UP_ROUNDS + rounds; round += 1) {
    await using received = await receiveRequests(agent, scenario, count)
    const checkRequests = async (): Promise<void> => {
      for (const request of received.requests)
        if ((await scenario.verifier.peerOf(request))?.nodeId !== agent.id) throw new Error('a proof was refused')
    }
    const sides = [
      { costs: ours, run: checkRequests },
      { costs: bare, run: prepareBareChecks(received.requests.map(proofOf)) },
    ]
    for (const { costs, run } of rotated(sides, round)) {
      const cost = await costOf(run)
      if (round >= WARM_UP_ROUNDS) costs.push(cost)
    }
  }
  for (const kind of ['time', 'processor time'] as const) {
    const each = (costs: readonly Cost[]): number => summarize(costs.map((cost) => cost[kind] / count)).median
    const { median, spread } = summarize(ours.map((cost, round) => cost[kind] / bare[round]![kind]))
    yield {
      job: `${scenario.job}: ${kind} (${each(ours).toFixed(0)} µs)`,
      versus: `crypto.verify (${each(bare).toFixed(0)} µs)`,
      ...{ value: median, unit: 'times', atMost: AT_MOST, median, spread },
    }
  }
}

/** Whole requests beside `jose`. Then `http.peerOf` for a known node, beside one bare signature check. */
export const proofs: Area = async function* (effort) {
  const directory = diskDirectory()
  const opened: { readonly close: () => Promise<void> }[] = []
  try {
    yield* measureRequestCost(directory, effort)
    const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0', origin: ORIGIN })
    opened.push(manager)
    const { token } = await manager.tokens.create({ role: 'worker', uses: 2 })
    const open = async (name: string): Promise<Node> => {
      const options = { directory: join(directory, name), managers: [manager.address], token, origin: ORIGIN }
      const node = await openNode(options)
      opened.unshift(node)
      return node
    }
    const [service, agent] = [await open('service'), await open('agent')]
    const scenarios: readonly Scenario[] = [
      { job: 'peerOf on a manager, GET', verifier: manager.http, method: 'GET', body: '' },
      { job: 'peerOf on a manager, POST of 1 KiB', verifier: manager.http, method: 'POST', body: 'x'.repeat(1024) },
      { job: 'peerOf on a node, GET', verifier: service.http, method: 'GET', body: '' },
    ]
    for (const scenario of scenarios) yield* measure(agent, scenario, effort)
  } finally {
    for (const { close } of opened) await close()
    rmSync(directory, { recursive: true, force: true })
  }
}

import { fork } from 'node:child_process'
import { createPublicKey, verify, type webcrypto } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { type Effort, rotated, summarize } from '@leastwise/bench/harness'
import type { Row } from '@leastwise/bench/row'
import { importJWK, jwtVerify } from 'jose'
import { openManager } from 'leastwise'

const WAYS = ['Leastwise', 'signature', 'jose'] as const
export type Way = (typeof WAYS)[number]
type Check = (request: IncomingMessage) => Promise<boolean> | boolean
/** The processor time of one request in each round, in microseconds. */
type Costs = Record<Way, Record<'agent' | 'server', number>[]>

const WARM_UP_ROUNDS = 2
const AT_MOST = 0.75

async function createOtherChecks(
  origin: string,
  jwk: webcrypto.JsonWebKey,
): Promise<Record<'jose' | 'signature', Check>> {
  const [joseKey, key] = [await importJWK(jwk, 'ES256'), createPublicKey({ key: jwk, format: 'jwk' })]
  const usedIds = new Set<unknown>()
  return {
    signature: ({ headers }) => {
      const [text = '', signature = ''] = String(headers['dpop']).split('.')
      return verify('sha256', Buffer.from(text), key, Buffer.from(signature, 'base64url'))
    },
    jose: async ({ headers, method, url = '' }) => {
      const { payload } = await jwtVerify(String(headers['dpop']), joseKey, { typ: 'dpop+jwt', maxTokenAge: 60 })
      const isNew = usedIds.size < usedIds.add(payload.jti).size
      return isNew && payload['htm'] === method && payload['htu'] === origin + url
    },
  }
}

function* toRows(costs: Costs): Generator<Row> {
  for (const side of ['server', 'agent'] as const) {
    const each = (way: Way): string => summarize(costs[way].map((cost) => cost[side])).median.toFixed(0)
    for (const way of ['Leastwise', 'signature'] as const) {
      const { median, spread } = summarize(costs[way].map((cost, round) => cost[side] / costs.jose[round]![side]))
      yield {
        job: `request with ${way === 'Leastwise' ? 'a proof' : 'a bare signature'}: ${side} (${each(way)} µs)`,
        versus: `DPoP with jose (${each('jose')} µs)`,
        ...{ value: median, unit: 'times', median, spread },
        ...(way === 'Leastwise' ? { atMost: AT_MOST } : {}),
      }
    }
  }
}

/** The processor time of a whole HTTP request. The server and the agent have a process each. */
export async function* measureRequestCost(directory: string, { rounds, sliceMs }: Effort): AsyncGenerator<Row> {
  const server = createServer()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const manager = await openManager({ directory: join(directory, 'server'), listen: '127.0.0.1:0', origin })
  const { token } = await manager.tokens.create({ role: 'worker' })
  const count = 8 * sliceMs
  const settings = [join(directory, 'sender'), manager.address, token, origin, String(count)]
  const sender = fork(join(import.meta.dirname, 'request-sender.js'), settings)
  const exited = once(sender, 'exit')
  const receive = async (): Promise<unknown> => {
    const answer = await Promise.race([once(sender, 'message'), exited.then(() => null)])
    if (answer === null) throw new Error('the sender has ended')
    return answer[0]
  }
  try {
    const checks: Record<Way, Check> = {
      Leastwise: async (request) => (await manager.http.peerOf(request)) !== null,
      ...(await createOtherChecks(origin, (await receive()) as webcrypto.JsonWebKey)),
    }
    server.on('request', (request: IncomingMessage, response) => {
      const checking = Promise.resolve(checks[request.url?.slice(1) as Way](request))
      void checking.then((isAccepted) => response.end(String(isAccepted)))
    })
    const costs: Costs = { Leastwise: [], signature: [], jose: [] }
    for (let round = 0; round < WARM_UP_ROUNDS + rounds; round += 1)
      for (const way of rotated(WAYS, round)) {
        const before = process.cpuUsage()
        sender.send(way)
        const agent = Number(await receive()) / count
        const { user, system } = process.cpuUsage(before)
        if (round >= WARM_UP_ROUNDS) costs[way].push({ agent, server: (user + system) / count })
      }
    yield* toRows(costs)
  } finally {
    sender.kill()
    await exited
    await manager.close()
    server.close()
  }
}

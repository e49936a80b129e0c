import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, createSecureContext, type SecureContext } from 'node:tls'
import { QUICK } from '@leastwise/bench/harness'
import { cpuMs, memoryKb } from '@leastwise/bench/process-use'
import type { Area, Row } from '@leastwise/bench/row'
import { createPemIdentity, forkServer, type PemIdentity } from './fork-server.ts'
import { call, dial } from './wire.ts'

const CONNECTIONS = 1000
const QUICK_CONNECTIONS = 200
const PERIOD_MS = 5000
const WATCH_MS = 20_000

/** What a node keeps open. */
const STREAMS = ['Dispatcher/Session', 'Dispatcher/Assignments', 'LogBroker/ListenSubscriptions', 'Evictions/Follow']
/** A heartbeat with its head, and with all that HTTP/2 adds to it. */
const BEAT = Buffer.alloc(27)
const FRAMED_BEAT = Buffer.alloc(56)

/** Opens a connection and gives what sends one request over it. */
type Open = (port: number, secureContext: SecureContext) => Promise<() => Promise<unknown>>

const open = {
  http2: async (port, secureContext) => {
    const session = dial(`127.0.0.1:${port}`, secureContext)
    for (const path of STREAMS)
      await new Promise<void>((answered) => {
        void call(session, path, BEAT, () => {
          answered()
        })
      })
    return async () => await call(session, 'docker.swarmkit.v1.Dispatcher/Heartbeat', BEAT)
  },
  tls: async (port, secureContext) => {
    const socket = connect({ host: '127.0.0.1', port, secureContext, rejectUnauthorized: false })
    await once(socket, 'secureConnect')
    return async () => {
      socket.write(FRAMED_BEAT)
      await once(socket, 'data')
    }
  },
} as const satisfies Readonly<Record<string, Open>>

async function serve(kind: keyof typeof open, identity: PemIdentity) {
  const { child, port } = await forkServer('floor-server.js', kind, identity)
  return { child, open: async (context: SecureContext) => await open[kind](port, context) }
}

async function repeat(ask: () => Promise<unknown>, signal: AbortSignal): Promise<void> {
  await sleep(Math.random() * PERIOD_MS)
  while (!signal.aborted) {
    await ask()
    await sleep(PERIOD_MS)
  }
}

/** What Node itself takes for a node that comes back, and for its heartbeats at their pace: no manager on Node can take less. */
export const floor: Area = async function* (effort) {
  const count = effort === QUICK ? QUICK_CONNECTIONS : CONNECTIONS
  const identity = await createPemIdentity()
  const context = createSecureContext({ ...identity, ecdhCurve: 'X25519' })
  const sides = [await serve('http2', identity), await serve('tls', identity)]
  const over = new AbortController()
  const spent = (): readonly number[] => sides.map(({ child }) => cpuMs(child.pid!) ?? Number.NaN)
  const held = (): readonly number[] => sides.map(({ child }) => memoryKb(child.pid!))
  const row = (job: string, unit: string, [http2 = 0, tls = 0]: readonly number[]): Row => ({
    job: `${job}: node:http2, ${http2.toPrecision(3)} ${unit}`,
    versus: `node:tls, ${tls.toPrecision(3)} ${unit}`,
    ...{ value: http2 / tls, unit: 'of it', atMost: 5, median: http2, spread: 0 },
  })
  const since = (before: readonly number[], now: readonly number[], of: number): readonly number[] =>
    now.map((value, at) => (value - before[at]!) / of)
  try {
    const [cpu, memory] = [spent(), held()]
    for (const side of sides)
      for (let opened = 0; opened < count; opened += 1) void repeat(await side.open(context), over.signal)
    yield row(`a node comes back, with ${STREAMS.length} streams`, 'ms', since(cpu, spent(), count))
    await sleep(PERIOD_MS)
    const before = spent()
    await sleep(WATCH_MS)
    yield row(
      `a request each 5 s on ${count} connections`,
      'ms',
      since(before, spent(), count * (WATCH_MS / PERIOD_MS)),
    )
    yield row('memory for a connection', 'KB', since(memory, held(), count))
  } finally {
    over.abort()
    for (const { child } of sides) child.kill()
  }
}

import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { QUICK } from '@leastwise/bench/harness'
import type { Area, Row } from '@leastwise/bench/row'
import { startOurs } from './managers.ts'
import { startNodes } from './nodes.ts'

const SIZES = [500, 2000, 5000]
const QUICK_SIZES = [50, 200]
const LATE_MS = 500
/** A node has two connections for a moment, when it has lost one. */
const CONNECTIONS_PER_NODE = 2

/** As the manager has it: whoever finds no room waits for a second or more. */
const BACKLOG = 4096

/** A way to a manager on which what nodes say arrives late, from the moment on in which that is wanted. */
interface Detour {
  readonly address: string
  readonly slowDown: () => void
  readonly close: () => void
}

async function detourTo(address: string): Promise<Detour> {
  const [host = '', port] = address.split(':')
  let lateMs = 0
  const server = createServer((node) => {
    const manager = connect(Number(port), host)
    for (const [from, to] of [
      [node, manager],
      [manager, node],
    ] as const)
      from
        .on('error', () => undefined)
        .on('close', () => to.destroy())
        .on('data', (chunk) => {
          if (from === manager || lateMs === 0) to.write(chunk)
          else setTimeout(() => to.write(chunk), lateMs)
        })
  })
  server.listen({ port: 0, host: '127.0.0.1', backlog: BACKLOG })
  await once(server, 'listening')
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    slowDown: () => {
      lateMs = LATE_MS
    },
    close: () => {
      server.close()
    },
  }
}

/** How long it takes after a restart until the last node has a session, in milliseconds for each. */
async function timePerNode(count: number): Promise<number> {
  const connections = String(count * CONNECTIONS_PER_NODE)
  const limits = ['--max-connections', connections, '--max-connections-per-address', connections]
  const manager = await startOurs(limits)
  const detour = await detourTo(manager.address)
  const halves = [manager.address, detour.address].map((address) => ({ address, nodes: startNodes() }))
  const all = async (): Promise<void> => {
    await Promise.all(
      halves.map(async ({ nodes }) => {
        await nodes.connected(count / 2)
      }),
    )
  }
  try {
    await Promise.all(
      halves.map(async ({ address, nodes }) => {
        await nodes.prepare(count / 2)
        await nodes.join({ address, token: manager.token })
        await nodes.connect()
      }),
    )
    await all()
    detour.slowDown()
    await manager.restart()
    const began = performance.now()
    await all()
    return (performance.now() - began) / count
  } finally {
    for (const { nodes } of halves) nodes.stop()
    detour.close()
    await manager.stop()
  }
}

/** All nodes come back at once, half of them slow. A single one that is missing ends the bench. */
export const storm: Area = async function* (effort): AsyncGenerator<Row, void, void> {
  const [few = 0, ...more] = effort === QUICK ? QUICK_SIZES : SIZES
  const least = await timePerNode(few)
  for (const count of more) {
    const time = await timePerNode(count)
    yield {
      job: `${count} nodes back after a restart, ${time.toPrecision(3)} ms for each`,
      versus: `${few} nodes, ${least.toPrecision(3)} ms`,
      value: time / least,
      unit: 'of it',
      atMost: 1.3,
      median: time,
      spread: 0,
    }
  }
}

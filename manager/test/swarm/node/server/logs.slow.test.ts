import type { TLSSocket } from 'node:tls'
import { toBinary } from '@bufbuild/protobuf'
import { clientContextOptions, systemClock, systemRandom } from 'leastwise/identity/node/parts'
import type { LogBroker, NodeCredentials, OutputRange, TaskOutput, Worker } from 'leastwise/swarm'
import { openManagerLink } from 'leastwise/swarm/node'
import { describe, expect, it } from 'vitest'
import { until } from '../../../../../test/support/until.ts'
import { PublishLogsMessageSchema } from '../../../../packages/swarm/src/gen/docker/swarmkit/v1/log_broker_pb.ts'
import { createLogBroker, MAX_LOG_READERS } from '../../../../packages/swarm/src/manager/log-broker.ts'
import { readLogsThrough } from '../../../../packages/swarm/src/node/server/read-logs.ts'
import type { Clock } from '../../../../packages/swarm/src/ports.ts'
import { encodeOutput } from '../../../../packages/swarm/src/wire/task-output.ts'
import { hurriedClock } from '../../../support/hurried-clock.ts'
import { probeAgent } from '../../../support/swarm-probe.ts'
import { openCall, rawCall, rawHttp2 } from '../../../support/swarm-raw.ts'
import { startManager } from '../../../support/swarm-server.ts'

const BEGIN = Date.UTC(2026, 10, 21, 12)
const line = (at: number, text = `${at}\n`): TaskOutput => ({
  taskId: 'task',
  stream: at % 2 === 0 ? 'stdout' : 'stderr',
  at: BEGIN + at / 1000,
  data: Buffer.from(text),
})
const textOf = ({ data }: TaskOutput): string => Buffer.from(data).toString()

/** A manager that reads, and a node whose worker answers so. */
async function scene(taskOutput: NonNullable<Worker['taskOutput']>) {
  // The broker counts its pauses while it waits for a node. So a pause lasts until the node has opened its streams.
  const sleep: Clock['sleep'] = async (ms, options) => {
    await hurriedClock(20).sleep(ms, options)
    await until('the streams of the node', () => running.manager.openStreams() > 0)
  }
  const logs = createLogBroker({ clock: { sleep }, random: systemRandom })
  const running = await startManager({ logs })
  const sockets = new Set<TLSSocket>()
  running.listener.on('secureConnection', (socket: TLSSocket) => sockets.add(socket))
  const cut = (): void => {
    for (const socket of sockets) socket.destroy()
  }
  const credentials = await running.member()
  const agent = probeAgent({ credentials, managers: [running.address], clock: hurriedClock(20), taskOutput })
  const task = { nodeId: credentials.nodeId, taskId: 'task' }
  return { logs, agent, task, cut, address: running.address, member: running.member }
}

async function take(
  logs: LogBroker,
  task: { readonly nodeId: string; readonly taskId: string },
  options: Partial<OutputRange> = {},
): Promise<readonly TaskOutput[]> {
  const all: TaskOutput[] = []
  for await (const output of logs.read(task, { signal: AbortSignal.timeout(20_000), ...options })) all.push(output)
  return all
}

const tlsOf = ({ privateKey, certificateChain, trustBundle }: NodeCredentials) =>
  clientContextOptions({ privateKey, certificateChain, trustBundle: Buffer.from(trustBundle).toString() })

describe('the output of a task', () => {
  it('output reaches the manager unchanged, with stream names, timestamps and markers for dropped output', async () => {
    const printed = [
      { ...line(0), missed: 'some' as const },
      { ...line(1), data: Uint8Array.from([0, 255, 10]) },
      line(2, 'x'.repeat(65_536)),
      line(3),
    ]
    const asked: OutputRange[] = []
    const { logs, task } = await scene(async function* (_taskId, { since, follow }) {
      asked.push({ since, follow })
      yield printed.slice(0, 2)
      yield printed.slice(2)
    })
    const taken = await take(logs, task)
    expect(taken.map((output) => ({ ...output, data: Buffer.from(output.data) }))).toEqual(
      printed.map((output) => ({ ...output, data: Buffer.from(output.data) })),
    )
    await take(logs, task, { since: BEGIN + 0.001, follow: true })
    expect(asked).toEqual([
      { since: 0, follow: false },
      { since: BEGIN + 0.001, follow: true },
    ])
  })

  it('the node sends output no faster than the consumer reads, and stops sending when the consumer stops', async () => {
    let produced = 0
    let isOver = false
    const { logs, task } = await scene(async function* (taskId) {
      if (taskId !== 'task') return
      try {
        for (; ; produced += 1) yield [line(produced, 'x'.repeat(65_536))]
      } finally {
        isOver = true
      }
    })
    const reader = logs.read(task, { signal: AbortSignal.timeout(20_000) })
    await reader.next()
    await until('the node waits', async () => {
      const before = produced
      // The node answers other requests on the same connection, and has produced nothing meanwhile.
      for (let round = 0; round < 3; round += 1) await take(logs, { ...task, taskId: 'other' })
      return before === produced
    })
    expect(produced).toBeLessThan(20)
    await reader.return()
    await until('the node stops', () => isOver)
  })

  it('a consumer that follows the output gets each line once, even if the connection breaks', async () => {
    const { logs, task, cut, agent } = await scene(async function* (_taskId, { since }) {
      for (let at = 0; at < 40; at += 1) {
        if (line(at).at < since) continue
        yield [line(at)]
        await systemClock.sleep(5, { signal: AbortSignal.timeout(1000) })
      }
    })
    await agent.next('session')
    const texts: string[] = []
    for await (const output of logs.read(task, { follow: true, signal: AbortSignal.timeout(20_000) })) {
      texts.push(textOf(output))
      if (texts.length === 10) cut()
    }
    expect(texts).toEqual(Array.from({ length: 40 }, (_, at) => `${at}\n`))
    expect(agent.events.filter(({ type }) => type === 'session')).toHaveLength(2)
  })

  it("another manager can read a task's output through the node's manager, but a worker cannot read the output", async () => {
    const { logs, task, address, member } = await scene((taskId) => (taskId === 'task' ? all() : null))
    async function* all(): AsyncGenerator<readonly TaskOutput[]> {
      yield await Promise.resolve([line(0), line(1)])
    }
    const through = async (role: 'manager' | 'worker', taskId: string, since = 0): Promise<readonly TaskOutput[]> => {
      const link = openManagerLink(address, { kind: 'identity', credentials: await member({ role }) })
      const outputs: TaskOutput[] = []
      const range = { since, signal: AbortSignal.timeout(20_000) }
      for await (const output of readLogsThrough(link, { ...task, taskId }, range)) outputs.push(output)
      return outputs
    }
    expect((await through('manager', 'task')).map(textOf)).toEqual((await take(logs, task)).map(textOf))
    await expect(through('manager', 'other')).rejects.toThrowCode('OUTPUT_FORGOTTEN')
    await expect(through('worker', 'task')).rejects.toThrowCode('CALLER_ROLE')
  })

  it('reading output that the node has discarded fails, but reading empty output succeeds', async () => {
    const { logs, task } = await scene((taskId) => (taskId === 'task' ? null : silence()))
    await expect(take(logs, task)).rejects.toThrowCode('OUTPUT_FORGOTTEN')
    expect(await take(logs, { ...task, taskId: 'quiet' })).toEqual([])
  })

  it("reading fails if the node is not connected, or if too many consumers are reading the node's output", async () => {
    const { logs, task } = await scene(async function* (_taskId, { signal }) {
      yield [line(0)]
      await systemClock.sleep(60_000, { signal })
    })
    await expect(take(logs, { ...task, nodeId: 'away' })).rejects.toThrowCode('OUTPUT_UNREACHABLE')
    const readers = Array.from({ length: MAX_LOG_READERS }, () =>
      logs.read(task, { follow: true, signal: AbortSignal.timeout(20_000) }),
    )
    for (const reader of readers) expect((await reader.next()).done).toBe(false)
    await expect(take(logs, task)).rejects.toThrowCode('OUTPUT_UNREACHABLE')
    for (const reader of readers) await reader.return()
    const next = logs.read(task, { signal: AbortSignal.timeout(20_000) })
    expect((await next.next()).done).toBe(false)
    await next.return()
  })
})

describe('PublishLogs requests', () => {
  const message = (subscriptionId: string, nodeId: string, taskId = 'task'): Uint8Array => {
    const messages = [encodeOutput(nodeId, { ...line(0), taskId })]
    return toBinary(PublishLogsMessageSchema, {
      $typeName: 'docker.swarmkit.v1.PublishLogsMessage',
      ...{ subscriptionId, messages, close: false },
    })
  }
  /** A node that listens by hand, and learns of one subscription. */
  const listening = async () => {
    const logs = createLogBroker({ clock: hurriedClock(20), random: systemRandom })
    const running = await startManager({ logs })
    const [node, other] = [await running.member(), await running.member()]
    const session = await rawHttp2(running.port, tlsOf(node))
    const { first } = openCall(session, 'LogBroker/ListenSubscriptions', new Uint8Array())
    const reading = take(logs, { nodeId: node.nodeId, taskId: 'task' })
    reading.catch(() => undefined)
    // The id stands first.
    const id = Buffer.from(await first)
    return { running, node, other, session, reading, id: id.subarray(2, 2 + (id[1] ?? 0)).toString() }
  }

  it("refuses output for an unknown subscription, or for another node's subscription", async () => {
    const { running, node, other, reading, id } = await listening()
    const stranger = await rawHttp2(running.port, tlsOf(other))
    for (const [subscription, from] of [
      [id, other.nodeId],
      [id, node.nodeId],
      ['unknown', other.nodeId],
    ] as const)
      expect(await rawCall(stranger, 'LogBroker/PublishLogs', message(subscription, from))).toMatchObject({
        code: 'REQUEST_MALFORMED',
      })
    await expect(Promise.race([reading, Promise.resolve('waits')])).resolves.toBe('waits')
  })

  it('refuses output that names a different node or task than the subscription', async () => {
    for (const wrong of ['node', 'task']) {
      const { node, other, session, reading, id } = await listening()
      const body = wrong === 'node' ? message(id, other.nodeId) : message(id, node.nodeId, 'another')
      expect(await rawCall(session, 'LogBroker/PublishLogs', body)).toMatchObject({ code: 'REQUEST_MALFORMED' })
      session.destroy()
      await expect(reading).rejects.toThrowCode('OUTPUT_UNREACHABLE')
    }
  })
})

async function* silence(): AsyncGenerator<readonly TaskOutput[]> {
  // Nothing was printed.
}

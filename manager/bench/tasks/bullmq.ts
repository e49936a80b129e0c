import { spawn, spawnSync } from 'node:child_process'
import { type EventEmitter, once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { INSTALL_PEERS, loadPeer } from '@leastwise/bench/peer-modules'
import { startWorkerProcess } from './cluster.ts'

interface Closable {
  readonly close: () => Promise<void>
}

interface QueueEvents extends Closable {
  readonly waitUntilReady: () => Promise<unknown>
}

interface Queue extends Closable, EventEmitter {
  readonly add: (
    name: string,
    data: number,
  ) => Promise<{ readonly waitUntilFinished: (events: QueueEvents) => Promise<string> }>
}

interface QueueOptions {
  readonly connection: { readonly path: string }
  readonly concurrency?: number
}

/** The part of the package `bullmq` that the bench uses. */
export interface BullMq {
  readonly Queue: new (name: string, options: QueueOptions) => Queue
  readonly QueueEvents: new (name: string, options: QueueOptions) => QueueEvents
  readonly Worker: new (
    name: string,
    run: (job: { readonly data: number }) => Promise<string>,
    options: QueueOptions,
  ) => Closable
}

/** Says why BullMQ cannot run here; null if it can. */
export function bullMqLack(): string | null {
  if (loadPeer('bullmq') === null) return `bullmq is not installed: ${INSTALL_PEERS}`
  return spawnSync('redis-server', ['--version']).status === 0 ? null : 'BullMQ was not run: install redis-server'
}

/** Starts a Redis that flushes each write, and a BullMQ worker in another process. */
export async function openBullMq(
  directory: string,
): Promise<AsyncDisposable & { readonly runJob: (number: number) => Promise<string> }> {
  const { Queue, QueueEvents } = loadPeer('bullmq') as BullMq
  const connection = { path: join(directory, 'redis.sock') }
  const durable = ['--dir', directory, '--appendonly', 'yes', '--appendfsync', 'always']
  const redis = spawn('redis-server', ['--port', '0', '--unixsocket', connection.path, ...durable], { stdio: 'ignore' })
  const exited = once(redis, 'exit')
  while (!existsSync(connection.path)) {
    if (redis.exitCode !== null) throw new Error('Redis ended at its start')
    await sleep(50)
  }
  const worker = await startWorkerProcess('bullmq', connection.path)
  const queue = new Queue('bench', { connection }).setMaxListeners(0)
  const events = new QueueEvents('bench', { connection })
  await events.waitUntilReady()
  return {
    runJob: async (number) => await (await queue.add('job', number)).waitUntilFinished(events),
    [Symbol.asyncDispose]: async () => {
      await Promise.all([queue.close(), events.close(), worker[Symbol.asyncDispose]()])
      redis.kill()
      await exited
    },
  }
}

import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { diskDirectory } from '../disk-directory.ts'
import type { Client, Key } from './client.ts'

export const VALUE = 'v'.repeat(100)
export const CALLERS = 16
export const POLL_MS = 10_000

export interface Worker {
  readonly client: Client
  /** The last value of the secret `db` that it has got. */
  value?: string
  /** The number of its last list of evictions. */
  list?: string | undefined
}

type WorkerCall = (at: number) => Promise<unknown>

/** A server with its simulated workers. Disposing it kills the server, and `start` starts it again. */
export interface FleetSide extends AsyncDisposable {
  readonly name: string
  readonly workers: readonly Worker[]
  /** A worker's pause after `watch`. */
  readonly pauseMs: number
  readonly pid: () => number
  /** The CPU time of the present server and its database, in milliseconds. */
  readonly cpu: () => number
  readonly start: () => Promise<void>
  readonly put: (name: string, value: string) => Promise<unknown>
  readonly remove: (name: string) => Promise<unknown>
  readonly join: WorkerCall
  /** Adds a worker more cheaply than `join`. */
  readonly enrol: WorkerCall
  /** Opens the connection that a renewal finds. Vault's workers have none. */
  readonly prepareRenewal?: WorkerCall
  /** Certifies another key of a worker, with each new connection that this takes. */
  readonly renew: (at: number, key: Key) => Promise<unknown>
  readonly read: WorkerCall
  /** Opens the connection that a waiting worker has. */
  readonly connect: WorkerCall
  /** Gives a task its secret, and takes it back. */
  readonly task: WorkerCall
  /** Stores a secret, grants it, takes it back, and removes it, with four requests on an open connection. */
  readonly job: (name: string, value: string) => Promise<void>
  /** Gives a worker services. Returns a function that certifies a key for one of them, on the worker's connection. */
  readonly addServices: (at: number, count: number) => Promise<(position: number, key: Key) => Promise<unknown>>
  /** Starts a task that keeps running. */
  readonly assign?: WorkerCall
  /** Makes one request of an idle worker. */
  readonly watch: WorkerCall
  /** Lets a few further workers wait for news, as in a real fleet, until the result is disposed. */
  readonly keepOthersWaiting?: () => Promise<Disposable>
}

/** A side whose workers only read and renew. */
export type ReadingSide = AsyncDisposable &
  Pick<
    FleetSide,
    'cpu' | 'name' | 'pauseMs' | 'prepareRenewal' | 'put' | 'read' | 'renew' | 'start' | 'watch' | 'workers'
  >

export async function kill(child: ChildProcess): Promise<void> {
  if (child.kill('SIGKILL')) await once(child, 'exit')
}

/** Retries a call to a server that is still starting. */
export async function whenReady<Result>(call: () => Promise<Result>): Promise<Result> {
  for (let left = 600; ; left -= 1)
    try {
      return await call()
    } catch (error) {
      if (left === 0) throw error
      await sleep(200)
    }
}

export function runDirectory(): Disposable & { readonly path: string } {
  const path = diskDirectory()
  return { path, [Symbol.dispose]: () => rmSync(path, { recursive: true, force: true, maxRetries: 5 }) }
}

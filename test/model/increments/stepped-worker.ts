// A real worker whose polls a test answers one by one.

import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { globalAgent } from 'node:https'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { type Clock, errorCodeOf } from '@leastwise/base'
import { IDENTITY_LINK } from '@leastwise/protocol/links/block-links.ts'
import type { ReceivedTask, receiveSecrets } from 'leastwise/secrets/node'
import { mockIdentityLink } from '../../blocks/worker/mock-links.ts'

export const NODE_ID = 'n1'
export type Message = Readonly<Record<string, unknown>>

/** A sleep that only its signal ends. */
export const sleepForEver: Clock['sleep'] = async (_ms, options) =>
  await new Promise((_resolve, reject) => options.signal.addEventListener('abort', () => reject(new Error('aborted'))))

/** The pauses between polls take no time, and no poll times out. */
const clock: Clock = {
  now: () => 1e12,
  sleep: async (ms, options) => await (ms <= 5000 ? nextTurn() : sleepForEver(ms, options)),
}

export class SteppedWorker {
  /** The poll that waits for `respond`. */
  poll: Message = {}
  evictedServers = 0
  readonly reports: Message[] = []
  readonly starts: string[] = []
  readonly errorCodes = new Set<unknown>()
  readonly tasks = new Map<string, { readonly directory: string; readonly finish: () => void }>()
  readonly #events = new EventTarget()
  readonly #stop = new AbortController()
  #ended: Promise<unknown> | undefined
  #response: string | null = null

  /** @param linkVersion - The version of the link that the release of `receive` asks of an identity. */
  async start(receive: typeof receiveSecrets, linkVersion?: number): Promise<this> {
    const link = mockIdentityLink({
      directory: undefined,
      askSecrets: async (message) => await this.#send({ ...message }),
      countEvictedServers: () => this.evictedServers,
    })
    const identity = {
      [IDENTITY_LINK]: { ...link, version: linkVersion ?? link.version },
      nodeId: NODE_ID,
      clientOptions: () => ({ agent: globalAgent }),
      updateEvictions: async () => undefined,
      renewNow: async () => undefined,
    }
    this.#ended = receive({
      identity,
      clock,
      stopGraceMs: 0,
      signal: this.#stop.signal,
      run: async (task) => await this.#run(task),
      onError: (error) => void this.errorCodes.add(errorCodeOf(error)),
    })
    await Promise.race([once(this.#events, 'poll'), this.#ended])
    return this
  }

  /** Answers the poll, and waits for the next one. Null is a lost response. */
  async respond(response: string | null): Promise<void> {
    this.#response = response
    this.#events.dispatchEvent(new Event('response'))
    await once(this.#events, 'poll')
  }

  /** Returns a line for each running task, with its files and their contents. */
  files(): readonly string[] {
    const contentsOf = (directory: string) =>
      readdirSync(directory).map((name) => `${name}=${readFileSync(`${directory}/${name}`, 'utf8')}`)
    return [...this.tasks].map(([taskId, { directory }]) => `${taskId} ${contentsOf(directory).join()}`).sort()
  }

  async close(): Promise<void> {
    this.#stop.abort()
    await this.#ended
  }

  async #send(message: Message): Promise<string> {
    if ('ended' in message) {
      this.reports.push(message)
      return '{}'
    }
    this.poll = message
    this.#events.dispatchEvent(new Event('poll'))
    await once(this.#events, 'response')
    if (this.#response === null) throw new Error('the response is lost')
    return this.#response
  }

  async #run({ taskId, directory, signal }: ReceivedTask): Promise<void> {
    this.starts.push(taskId)
    await new Promise<void>((resolve) => {
      const finish = (): void => {
        if (this.tasks.get(taskId)?.finish === finish) this.tasks.delete(taskId)
        resolve()
      }
      this.tasks.set(taskId, { directory, finish })
      signal.addEventListener('abort', finish)
    })
  }
}

// Replaces the timers, the clocks and the random bytes of this process. A run then depends only on its seed, also on a
// busy machine, and a timeout of 30 seconds takes no time. Call `simulate` before the packages are loaded.
import crypto from 'node:crypto'
import { EventEmitter } from 'node:events'
import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers'
import timerPromises from 'node:timers/promises'
import workerThreads from 'node:worker_threads'

const START_DATE = Date.UTC(2027, 0, 1)
const { setImmediate: afterPendingPromises } = timerPromises

interface Timer {
  readonly dueAt: number
  readonly run: () => void
  readonly unref: () => Timer
}

let now = 0
let pendingTimers: Timer[] = []
let randomSeed = 0
let randomDraws = 0

function startTimer(run: () => void, ms = 0): Timer {
  const timer: Timer = { dueAt: now + ms, run, unref: () => timer }
  pendingTimers.splice(pendingTimers.findLastIndex(({ dueAt }) => dueAt <= timer.dueAt) + 1, 0, timer)
  return timer
}

function stopTimer(stopped: Timer): void {
  pendingTimers = pendingTimers.filter((timer) => timer !== stopped)
}

export const sleep = async (ms: number): Promise<void> => await new Promise((resolve) => startTimer(resolve, ms))

/** Lets time pass while no other code runs, as in a long calculation. */
export function calculateFor(ms: number): void {
  now += ms
}

function abortAfter(ms: number): AbortSignal {
  const controller = new AbortController()
  startTimer(() => controller.abort(), ms)
  return controller.signal
}

/** The packages send a message to themselves to let the event loop run. */
class SimulatedChannel {
  readonly port1 = Object.assign(new EventEmitter(), { close: () => undefined })
  readonly port2 = { postMessage: () => startTimer(() => this.port1.emit('message')) }
}

function randomBytes(length: number): Buffer {
  randomDraws += 1
  return crypto.createHash('shake256', { outputLength: length }).update(`${randomSeed} ${randomDraws}`).digest()
}

function fillRandomly(target: ArrayBufferView): ArrayBufferView {
  new Uint8Array(target.buffer, target.byteOffset, target.byteLength).set(randomBytes(target.byteLength))
  return target
}

export function simulate(): void {
  const timerFunctions = { setTimeout: startTimer, clearTimeout: stopTimer }
  const randomUUID = (): string => randomBytes(18).toString('hex')
  Object.assign(globalThis, timerFunctions)
  Object.assign(timers, timerFunctions)
  Object.assign(timerPromises, { setTimeout: sleep })
  Object.assign(AbortSignal, { timeout: abortAfter })
  Object.assign(workerThreads, { MessageChannel: SimulatedChannel })
  Object.assign(performance, { now: () => now })
  Object.assign(Date, { now: () => START_DATE + Math.floor(now) })
  Object.assign(crypto, { randomBytes, randomFillSync: fillRandomly, randomUUID })
  Object.assign(globalThis.crypto, { getRandomValues: fillRandomly })
  syncBuiltinESMExports()
}

/** Runs the timers in their order until `work` has ended, and drops the others. It throws if `work` hangs. */
export async function runSimulated(seed: number, limitMs: number, work: () => Promise<void>): Promise<void> {
  now = 0
  pendingTimers = []
  randomSeed = seed
  randomDraws = 0
  const ended = work().then(() => 'ended')
  while ((await Promise.race([ended, afterPendingPromises()])) !== 'ended') {
    const timer = pendingTimers.shift()
    if (timer === undefined || now > limitMs) throw new Error(`the run with the seed ${seed} hangs`)
    now = Math.max(now, timer.dueAt)
    timer.run()
  }
}

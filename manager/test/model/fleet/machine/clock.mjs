// The clocks and timers of a simulated machine. They move only when the simulation says so.
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import timers from 'node:timers'
import promised from 'node:timers/promises'

const pending = new Set()
let monotonic = 0
let sinceBoot = 0

class Timer {
  constructor(callback, ms, given, isRepeated) {
    Object.assign(this, { callback, ms: ms >= 1 && ms < 2 ** 31 ? Math.ceil(ms) : 1, given, isRepeated })
    this.refresh()
  }

  refresh() {
    this.dueAt = monotonic + this.ms
    pending.delete(this)
    pending.add(this)
    return this
  }

  ref = () => this
  unref = () => this
}

const replacements = {
  setTimeout: (callback, ms, ...given) => new Timer(callback, ms, given, false),
  setInterval: (callback, ms, ...given) => new Timer(callback, ms, given, true),
  clearTimeout: (timer) => void pending.delete(timer),
  clearInterval: (timer) => void pending.delete(timer),
}
Object.assign(globalThis, replacements)
Object.assign(timers, replacements)

promised.setTimeout = (ms, value, { signal } = {}) =>
  new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      signal?.removeEventListener('abort', abort)
      resolve(value)
    }, ms)
    function abort() {
      clearTimeout(timer)
      reject(Object.assign(new Error('aborted', { cause: signal.reason }), { name: 'AbortError', code: 'ABORT_ERR' }))
    }
    if (signal?.aborted) abort()
    else signal?.addEventListener('abort', abort, { once: true })
  })

AbortSignal.timeout = (ms) => {
  const controller = new AbortController()
  setTimeout(() => controller.abort(new DOMException('timed out', 'TimeoutError')), ms)
  return controller.signal
}
performance.now = () => monotonic
os.uptime = () => sinceBoot / 1000
syncBuiltinESMExports()

/** libfaketime reads the variable at each call. So `Date` and OpenSSL both see the time of this machine. */
export function setClocks(times) {
  process.env.FAKETIME = `${new Date(times.wall).toISOString().replace('T', ' ').slice(0, -1)}5`
  monotonic = times.monotonic
  sinceBoot = times.sinceBoot
}

/** The earliest of the timers that are shorter than `belowMs`, or undefined. */
export function nextTimer(belowMs = Infinity) {
  let next
  for (const timer of pending) if (timer.ms < belowMs && (next === undefined || timer.dueAt < next.dueAt)) next = timer
  return next
}

/** Each timer gets a turn of the event loop, as in Node. */
export async function fireDueTimers() {
  for (let timer = nextTimer(); timer !== undefined && timer.dueAt <= monotonic; timer = nextTimer()) {
    if (timer.isRepeated) timer.refresh()
    else pending.delete(timer)
    timer.callback(...timer.given)
    await promised.setImmediate()
  }
}

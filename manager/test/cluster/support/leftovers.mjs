// Finds what a call leaves in its process: descriptors, timers, listeners and memory. Node needs `--expose-gc`.
import { createHook } from 'node:async_hooks'
import { getEventListeners } from 'node:events'
import { readdirSync, readlinkSync } from 'node:fs'
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises'

/** A connection ends some time after `close`, because its peer takes part in that. */
const PATIENCE_MS = 10_000

const timers = new Map()
Error.stackTraceLimit = 30
createHook({
  init(id, type, _trigger, timer) {
    if (type !== 'Timeout') return
    const place = new Error().stack.split('\n').find((line) => /\/(dist|packages|blocks)\//.test(line))
    if (place !== undefined) timers.set(id, { timer: new WeakRef(timer), place: place.trim() })
  },
}).enable()

const listTimers = () =>
  [...timers.values()].flatMap(({ timer, place }) => (timer.deref()?._destroyed === false ? [`timer ${place}`] : []))

const listDescriptors = () =>
  readdirSync('/proc/self/fd').flatMap((fd) => {
    try {
      const target = readlinkSync(`/proc/self/fd/${fd}`)
      // The event loop opens some descriptors at their first use, and keeps them.
      return /^(anon_inode:|\/dev\/null)/.test(target) ? [] : [`descriptor ${fd} ${target}`]
    } catch {
      return []
    }
  })

const listListeners = (name, emitter) =>
  emitter.eventNames().map((event) => `${emitter.listenerCount(event)} listeners of ${String(event)} on ${name}`)

/** Returns what `list` still has when the time is over. */
async function outlast(list) {
  for (let waited = 0, ms = 5; waited < PATIENCE_MS; waited += ms, ms *= 2) {
    if (list().length === 0) return []
    await pause(ms)
  }
  return list()
}

/** The signal of a host, which outlives everything that the host opens. */
const { signal } = new AbortController()
const closedObjects = new Map()

/**
 * Runs `use`, and returns the descriptors, timers and listeners that it has left. `use` gets a signal that never
 * aborts, and a function that watches an emitter of the host. It returns the object that it has closed, or nothing.
 */
export async function findLeftovers(name, use) {
  const emitters = new Map([['process', process]])
  const listAll = () => [
    ...listDescriptors(),
    ...[...emitters].flatMap((entry) => listListeners(...entry)),
    `${getEventListeners(signal, 'abort').length} listeners on the signal`,
  ]
  const before = new Set(listAll())
  const watch = (title, emitter) => {
    emitters.set(title, emitter)
    for (const line of listListeners(title, emitter)) before.add(line)
  }
  const listNew = () => listAll().filter((line) => !before.has(line))
  timers.clear()
  const closed = await use({ signal, watch })
  const files = listNew().filter((line) => / \//.test(line))
  await nextTurn()
  const left = [...files, ...(await outlast(listNew))]
  await nextTurn()
  // Until this line, no garbage collection can close a descriptor of the object.
  if (closed !== undefined) closedObjects.set(name, new WeakRef(closed))
  return [...new Set([...left, ...listTimers()])]
}

/** Returns the names of the cases whose closed object is still in memory. */
export const findKeptObjects = async () =>
  await outlast(() => {
    globalThis.gc()
    return [...closedObjects].flatMap(([name, closed]) => (closed.deref() === undefined ? [] : [name]))
  })

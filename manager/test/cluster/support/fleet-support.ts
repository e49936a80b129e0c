import { setImmediate } from 'node:timers/promises'
import { parseNodeId } from 'leastwise/identity/parts'
import { memoryLog } from 'leastwise/raftlog'
import { nodeOf } from '../../../../blocks/membership/src/membership/membership-state.ts'
import { createJob } from '../../../packages/contract/src/events/job.ts'
import { removeExpiredEntries } from '../../../packages/manager/src/nodes/eviction/remove-expired.ts'
import { forgetPresenceOfRemovedNodes } from '../../../packages/manager/src/nodes/forget-presence.ts'
import { CHECK_INTERVAL_MS, removeAbsentNodes } from '../../../packages/manager/src/nodes/temporary/remove-absent.ts'
import type { ClusterCommand } from '../../../packages/manager/src/state/cluster-state.ts'
import { createPresenceTracker } from '../../../packages/manager/src/state/nodes/presence-tracker.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'

const DAY_MS = 86_400_000

export const idOf = (number: number): string => String(number).padStart(25, '0')
export const serialOf = (number: number): string => `0a${number.toString(16).padStart(8, '0')}`

/** The commands by which a node joins, with a placeholder for a certificate that lasts a day. */
export function joinCommands(number: number, now: number, removeAfterMs?: number): readonly ClusterCommand[] {
  const key = { nodeId: parseNodeId(idOf(number)), csr: 'csr', publicKeyHash: `key ${number}` }
  const certificate = { certificate: 'c', serial: serialOf(number), notAfter: now + DAY_MS }
  const temporary = removeAfterMs === undefined ? {} : { removeAfterMs }
  return [
    { part: 'membership', command: { type: 'admit', role: 'worker', now, ...key, ...temporary } },
    { part: 'membership', command: { type: 'record-certificate', ...key, ...certificate }, now },
  ]
}

/** A store, and managers that run only the jobs for temporary nodes on it. Their clock can be set apart from its sleeps. */
export async function createFleetRig() {
  const store = await openStore(memoryLog())
  const time = { elapsed: 0, offset: Date.UTC(2026, 10, 21, 12) }
  const now = (): number => time.offset + time.elapsed
  const sleepers = new Set<{ readonly due: number; readonly wake: () => void }>()
  const sleep = async (ms: number, { signal }: { readonly signal: AbortSignal }): Promise<void> => {
    await new Promise<void>((wake) => sleepers.add({ due: time.elapsed + ms, wake }))
    signal.throwIfAborted()
  }
  const isMember = (nodeId: string): boolean => nodeOf(store.state().membership, nodeId) !== null
  const startManager = ({ isSteady = false } = {}) => {
    const stop = new AbortController()
    const presence = createPresenceTracker(now, isMember)
    const log = { isDown: false }
    const events: string[] = []
    const upToDate = async (): Promise<void> => {
      if (log.isDown) throw Object.assign(new Error('no leader'), { code: 'ETCD_UNREACHABLE' })
      await store.upToDate()
    }
    const announce = ({ event }: { readonly event: string }): void => {
      events.push(event)
    }
    const clock = { now, sleep, isSteady }
    void Promise.allSettled([
      removeAbsentNodes(
        { store: { ...store, upToDate }, presence, clock },
        createJob('absent-nodes', { announce, now }, stop.signal),
      ),
      removeExpiredEntries({ ...clock, store, announce }, stop.signal),
      forgetPresenceOfRemovedNodes({ store, presence, signal: stop.signal }),
    ])
    const close = (): void => {
      stop.abort(new Error('closed'))
    }
    return { presence, log, events, close, [Symbol.dispose]: close }
  }
  /** Lets time pass in steps. Each step ends the sleeps that are due. */
  const run = async (ms: number, stepMs = CHECK_INTERVAL_MS): Promise<void> => {
    await setImmediate()
    for (let left = ms; left > 0; left -= stepMs) {
      time.elapsed += stepMs
      for (const sleeper of [...sleepers].filter(({ due }) => due <= time.elapsed)) {
        sleepers.delete(sleeper)
        sleeper.wake()
      }
      await setImmediate()
    }
  }
  const join = async (number: number, removeAfterMs?: number): Promise<string> => {
    await store.commit(() => joinCommands(number, now(), removeAfterMs))
    return idOf(number)
  }
  return { store, time, now, isMember, startManager, run, join }
}

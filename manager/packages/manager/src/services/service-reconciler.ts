import { type Backoff, createBackoff, createNotifier, type Notifier } from '@leastwise/base'
import type { Condition, Job, SteadyClock } from '@leastwise/contract'
import type { ManagerComponents } from '../ports/components.ts'
import { findService, type ServiceRecord } from '../state/parts/tasks/service-list.ts'
import { wordingOfError } from '../state/wording/error-wording.ts'
import type { Wording } from '../state/wording/wording.ts'
import { advanceService } from './advance-service.ts'
import { followServiceChanges } from './affected-services.ts'
import { createNodeConnectionTimes } from './connection-times.ts'
import { describeService, findServiceProblem } from './service-status.ts'
import { buildServiceView, type ServiceView } from './service-view.ts'
import type { StartCopyDependencies } from './start-copy.ts'

/** Keeps the copies of all services running. After a change, only the affected services are checked. */
export interface ServiceReconciler {
  /** Returns the present state of a service. */
  readonly describe: (service: ServiceRecord) => ReturnType<typeof describeService>
  /** Resolves when the state of a service may have changed, or the signal fires. */
  readonly untilChange: (name: string, signal: AbortSignal) => Promise<void>
  readonly conditions: () => readonly Condition[]
  /** Starts managing the services, and continues until the job's signal aborts. */
  readonly start: (job: Job) => void
}

export interface ServiceReconcilerOptions extends Pick<ManagerComponents, 'presence' | 'store'> {
  readonly clock: SteadyClock
  readonly sources: StartCopyDependencies['sources']
}

/** The shortest and the longest pause after a refused step. The pause doubles after each refusal. */
const FIRST_RETRY_PAUSE_MS = 1000
const MAX_RETRY_PAUSE_MS = 60_000
/** The longest single sleep. The limit is needed because timers have a maximum delay. */
const LONGEST_SLEEP_MS = 86_400_000

/** What this manager remembers about one service. */
interface ServiceReconcileState {
  isDue: boolean
  isBusy: boolean
  timer: AbortController | null
  /**
   * The error of the service's last step, and the pause before the next attempt. No task of the service is created
   * while `isPaused` is true. But the refusal of a successor does not delay the restart of a copy.
   */
  refusal: {
    readonly message: Wording
    readonly backoff: Backoff
    readonly revision: number
    isPaused: boolean
    isOfSuccessor: boolean
  } | null
  /**
   * The zone in which this service needs a node, which is the service's key in the map `lacking`. The empty string
   * means any zone. Null if the service needs no node.
   */
  lacksIn: string | null
}

/** Creates a map whose values are sets. A set is deleted when it becomes empty. */
function createMultimap<Item>() {
  const sets = new Map<string, Set<Item>>()
  return {
    get: (key: string): readonly Item[] => [...(sets.get(key) ?? [])],
    add: (key: string, item: Item): void => {
      sets.set(key, (sets.get(key) ?? new Set<Item>()).add(item))
    },
    delete: (key: string, item: Item): void => {
      if (sets.get(key)?.delete(item) === true && sets.get(key)?.size === 0) sets.delete(key)
    },
  }
}

export function createServiceReconciler(options: ServiceReconcilerOptions): ServiceReconciler {
  const { store, presence, clock } = options
  const times = createNodeConnectionTimes(presence, clock)
  const parts = { ...options, times, now: clock.now }
  const watches = new Map<string, ServiceReconcileState>()
  const troubled = new Map<string, Condition>()
  /** The services that need an additional node, by zone. The empty string means any zone. */
  const lacking = createMultimap<string>()
  const waiters = createMultimap<Notifier>()
  let stopped = AbortSignal.abort()
  // All services share one job. It reports no success, because one healthy service says nothing about the others.
  let reportFailure: Job['failed'] = () => undefined

  /**
   * Records whether a service needs a node and whether it is failing. Then wakes the callers that wait for the service.
   */
  const publish = (
    name: string,
    watch: ServiceReconcileState,
    service: ServiceRecord | null,
    view: ServiceView | null,
  ): void => {
    if (watch.lacksIn !== null) lacking.delete(watch.lacksIn, name)
    const zone = service?.former.length === 0 ? (service.current.work.zone ?? '') : ''
    watch.lacksIn = view?.wantsNode === true ? zone : null
    if (watch.lacksIn !== null) lacking.add(watch.lacksIn, name)
    const reason = service && view && findServiceProblem(service, view, watch.refusal !== null, clock.now())
    const since = troubled.get(name)?.since ?? clock.now()
    if (reason === null) troubled.delete(name)
    else troubled.set(name, { kind: 'service-failing', service: name, reason, since })
    for (const changed of waiters.get(name)) changed.notify()
  }

  const wakeAfter = (ms: number, signal: AbortSignal, wake: () => void): void => {
    clock.sleep(Math.min(Math.ceil(ms), LONGEST_SLEEP_MS), { signal }).then(wake, () => undefined)
  }

  const refuse = (
    name: string,
    watch: ServiceReconcileState,
    revision: number,
    error: unknown,
    isOfSuccessor: boolean,
  ): void => {
    const message = wordingOfError(error)
    reportFailure(error)
    if (watch.refusal?.isPaused === true) {
      watch.refusal.isOfSuccessor &&= isOfSuccessor
      return
    }
    const backoff =
      watch.refusal?.backoff ?? createBackoff({ firstMs: FIRST_RETRY_PAUSE_MS, maxMs: MAX_RETRY_PAUSE_MS })
    const refusal = { message, backoff, revision, isPaused: true, isOfSuccessor }
    watch.refusal = refusal
    wakeAfter(backoff.next(), stopped, () => {
      refusal.isPaused = false
      touch(name)
    })
  }

  const visit = async (name: string, watch: ServiceReconcileState): Promise<void> => {
    watch.timer?.abort()
    watch.timer = null
    const state = store.state()
    const service = findService(state.services, name)
    if (watch.refusal?.revision !== service?.current.number) watch.refusal = null
    let view: ServiceView | null = null
    let retryMs = Infinity
    try {
      if (service === null) return
      view = buildServiceView(state, service, parts)
      const isPaused = watch.refusal?.isPaused === true
      const mayStart = !isPaused || watch.refusal?.isOfSuccessor === true
      const hasTried = await advanceService(parts, { service, view, mayPrepare: !isPaused, mayStart })
      if (!isPaused || view.plan.steps.length === 0) watch.refusal = null
      // After a step was tried, a timer checks the service again. A committed step triggers the next check by itself,
      // but a step that was not committed does not.
      if (hasTried) retryMs = FIRST_RETRY_PAUSE_MS
    } catch (error) {
      const isOfSuccessor = view !== null && view.replacement !== null
      if (!stopped.aborted) refuse(name, watch, service?.current.number ?? 0, error, isOfSuccessor)
    } finally {
      publish(name, watch, service, view)
    }
    const validForMs = Math.min(view?.validForMs ?? Infinity, retryMs)
    if (validForMs === Infinity || watch.isDue || stopped.aborted) return
    watch.timer = new AbortController()
    wakeAfter(validForMs, watch.timer.signal, () => {
      touch(name)
    })
  }

  const work = async (name: string, watch: ServiceReconcileState): Promise<void> => {
    // Waits a moment, so that all changes of one log entry cause only one check of the service.
    await Promise.resolve()
    while (watch.isDue && !stopped.aborted) {
      watch.isDue = false
      await visit(name, watch)
    }
    watch.isBusy = false
    if (findService(store.state().services, name) === null) watches.delete(name)
  }

  function touch(name: string, hasNewValues = false): void {
    if (stopped.aborted) return
    const watch = watches.get(name) ?? { isDue: false, isBusy: false, timer: null, refusal: null, lacksIn: null }
    watches.set(name, watch)
    if (hasNewValues) watch.refusal = null
    watch.isDue = true
    if (watch.isBusy) return
    watch.isBusy = true
    void work(name, watch)
  }

  return {
    describe: (service) => {
      const state = store.state()
      const view = buildServiceView(state, service, parts)
      const last = watches.get(service.name)?.refusal
      const refusal = view.plan.steps.length > 0 && last?.revision === service.current.number ? last.message : null
      return describeService(service, view, { ...options, state, now: clock.now(), refusal })
    },
    untilChange: async (name, signal) => {
      const changed = createNotifier()
      waiters.add(name, changed)
      await changed.wait(signal)
      waiters.delete(name, changed)
    },
    conditions: () => [...troubled.values()],
    start: ({ signal, failed }) => {
      stopped = signal
      reportFailure = failed
      signal.addEventListener('abort', () => {
        for (const { timer } of watches.values()) timer?.abort()
      })
      followServiceChanges(options, { times, lacking: lacking.get, touch })
    },
  }
}

import { keepAsyncContext } from '@leastwise/base'
import type { Appended } from '../contract/sealed-log.ts'
import { GROUP_COMMIT_BYTES, MAX_FRAME_ENTRIES } from '../entry.ts'
import { RaftLogError } from '../errors.ts'
import { ENTRY_OVERHEAD_BYTES } from '../format/frame.ts'
import { encodeHardState, type HardState } from '../format/hard-state.ts'

/** The appends that are written together as one frame (a group commit), before encryption. */
export interface Commit {
  readonly index: bigint
  readonly term: bigint
  readonly count: number
  readonly body: Uint8Array
  /** The hard state that follows the entries in `body`, or null. */
  readonly state: HardState | null
}

/** Options of {@link commitLoop}. */
export interface CommitLoopParts {
  readonly nextIndex: bigint
  /** Yields to the event loop before a frame is written, so that other ready appends can join the frame. */
  readonly turn: () => Promise<void>
  /** Writes one frame, and resolves when it is durable. */
  readonly commit: (commit: Commit) => Promise<void>
}

/** An append that has its indices, and may not be durable yet. */
export interface Queued extends Appended {
  /** Resolves when the frame is durable. All appends of a frame share this promise. */
  readonly durable: Promise<void>
}

/** Groups the appends that arrive while the previous frame is being written. It uses no timer to collect more. */
export interface CommitLoop {
  /**
   * Copies the entries into the queue synchronously. If `at` is an existing index, the entries start a new frame and
   * replace those from that index on. Of several `state`s in one frame, the last one is stored.
   */
  readonly append: (
    entries: readonly Uint8Array[],
    term: bigint,
    more?: { readonly at?: bigint | undefined; readonly state?: HardState | undefined },
  ) => Queued
  /** Sets the index of the next entry. The queue must be empty. */
  readonly skipTo: (index: bigint) => void
  /** Runs `task` between two frames, after everything that was queued before it. */
  readonly exclusive: <T>(task: () => Promise<T>) => Promise<T>
  /** Resolves when the queue is empty. */
  readonly drained: () => Promise<void>
  /** Returns the error that has stopped the log, or null. */
  readonly failure: () => RaftLogError | null
}

interface OpenCommit {
  readonly kind: 'commit'
  readonly index: bigint
  readonly term: bigint
  count: number
  used: number
  buffer: Uint8Array
  view: DataView
  state: HardState | null
  // All appends of the frame share this promise. With 256 clients, a promise for each append costs as much time as the
  // encryption of the frame.
  readonly durable: Promise<void>
  readonly resolve: () => void
  readonly reject: (reason: unknown) => void
}

interface Task {
  readonly kind: 'task'
  readonly run: () => Promise<void>
  readonly reject: (reason: unknown) => void
}

const FIRST_BUFFER_BYTES = 64 * 1024
const KEPT_BUFFER_BYTES = 2 * GROUP_COMMIT_BYTES
// Two buffers are enough: one is written to disk while the other is filled.
const KEPT_BUFFERS = 2

const NOTHING_MORE = {} as const

/**
 * Returns a function that starts `run` in the present async context, once at a time. A frame has the entries of many
 * callers, so the host's anchor and files get the context of the opening. `keepAsyncContext` would slow an append.
 */
function inThisContext(run: () => Promise<void>): () => Promise<void> {
  let start = (): void => undefined
  const prepare = (): Promise<void> =>
    new Promise<void>((resolve) => (start = resolve)).then(() => {
      prepared = prepare()
      return run()
    })
  let prepared = prepare()
  return () => {
    start()
    return prepared
  }
}

export function commitLoop(parts: CommitLoopParts): CommitLoop {
  const queue: (OpenCommit | Task)[] = []
  const spare: Uint8Array[] = []
  let nextIndex = parts.nextIndex
  let failure: RaftLogError | null = null
  let running: Promise<void> | null = null

  const stop = (reason: unknown, current: OpenCommit | Task | undefined): void => {
    failure = new RaftLogError('LOG_FAILED', 'the log stopped after a failed write; open it again', { cause: reason })
    for (const job of [...(current === undefined ? [] : [current]), ...queue.splice(0)]) job.reject(reason)
  }

  const commit = async (job: OpenCommit): Promise<void> => {
    const { index, term, count, state } = job
    if (state !== null) add(job, encodeHardState(state))
    const body = job.buffer.subarray(0, job.used)
    await parts.commit({ index, term, count, body, state })
    body.fill(0)
    if (job.buffer.length <= KEPT_BUFFER_BYTES && spare.length < KEPT_BUFFERS) spare.push(job.buffer)
    job.resolve()
  }

  const run = async (): Promise<void> => {
    while (queue.length > 0) {
      await parts.turn()
      const job = queue.shift()
      if (job === undefined) break
      try {
        await (job.kind === 'task' ? job.run() : commit(job))
      } catch (error) {
        stop(error, job)
        break
      }
    }
    running = null
  }

  const start = inThisContext(run)

  const openCommit = (term: bigint, count: number, size: number, mayJoin: boolean): OpenCommit => {
    const last = queue.at(-1)
    const joins =
      mayJoin &&
      last?.kind === 'commit' &&
      last.term === term &&
      last.count + count <= MAX_FRAME_ENTRIES &&
      last.used + size <= GROUP_COMMIT_BYTES
    if (joins) return last
    const fresh = emptyCommit(nextIndex, term, spare.pop() ?? new Uint8Array(FIRST_BUFFER_BYTES))
    queue.push(fresh)
    return fresh
  }

  return {
    failure: () => failure,
    drained: async () => {
      while (running !== null) await running
    },
    exclusive: async <T>(task: () => Promise<T>): Promise<T> => {
      if (failure !== null) throw failure
      const inCallersContext = keepAsyncContext()
      return await new Promise<T>((resolve, reject) => {
        queue.push({
          kind: 'task',
          reject,
          run: async () => {
            resolve(await inCallersContext(task))
          },
        })
        running ??= start()
      })
    },
    skipTo: (index) => {
      nextIndex = index
    },
    append: (entries, term, { at, state } = NOTHING_MORE) => {
      if (failure !== null) throw failure
      let size = 0
      for (const data of entries) size += ENTRY_OVERHEAD_BYTES + data.length
      const mayJoin = at === undefined || at === nextIndex
      const first = at ?? nextIndex
      nextIndex = first
      const job = openCommit(term, entries.length, size, mayJoin)
      if (job.used + size > job.buffer.length) grow(job, job.used + size)
      // Copy the entries now, so that the caller can change its buffers after the call.
      for (const data of entries) {
        job.view.setUint32(job.used, data.length)
        job.buffer.set(data, job.used + ENTRY_OVERHEAD_BYTES)
        job.used += ENTRY_OVERHEAD_BYTES + data.length
      }
      job.count += entries.length
      job.state = state ?? job.state
      const last = entries.length === 1 ? first : first + BigInt(entries.length - 1)
      nextIndex = last + 1n
      running ??= start()
      return { first, last, durable: job.durable }
    },
  }
}

function emptyCommit(index: bigint, term: bigint, buffer: Uint8Array): OpenCommit {
  let resolve: () => void = () => undefined
  let reject: (reason: unknown) => void = () => undefined
  const durable = new Promise<void>((resolveIt, rejectIt) => {
    resolve = resolveIt
    reject = rejectIt
  })
  const view = viewOf(buffer)
  return {
    kind: 'commit',
    index,
    term,
    count: 0,
    used: 0,
    buffer,
    view,
    state: null,
    durable,
    resolve,
    reject,
  }
}

const viewOf = (buffer: Uint8Array): DataView => new DataView(buffer.buffer, buffer.byteOffset)

function add(job: OpenCommit, bytes: Uint8Array): void {
  const needed = job.used + bytes.length
  if (needed > job.buffer.length) grow(job, needed)
  job.buffer.set(bytes, job.used)
  job.used = needed
}

function grow(job: OpenCommit, needed: number): void {
  const larger = new Uint8Array(Math.max(needed, Math.min(job.buffer.length * 2, GROUP_COMMIT_BYTES)))
  larger.set(job.buffer.subarray(0, job.used))
  job.buffer.fill(0)
  job.buffer = larger
  job.view = viewOf(larger)
}

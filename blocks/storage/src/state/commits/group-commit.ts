// The queue through which each call on the state of a block passes. The calls that wait together form a group, which
// takes one turn: one read, one decision and one write. No caller learns its result before that write is durable.
//
// A call that changes the state brings a function `decide`, which gets the state and returns the events to store. To
// decide a group is to run these functions. The decision has all their events, and an outcome for each call.
//
// A call that arrives during a turn waits for the next one, because the read of the running turn may miss a change that
// its caller already knows of. This file does not store anything. The option `write` does, for a file or for a store.

import { keepLoadingContext } from '@leastwise/base/async/keep-context.ts'
import type { SerialQueue } from '@leastwise/base/async/serial-queue.ts'
import { bindContext } from '@leastwise/base/node/bind-context.ts'
import { withCallerStack } from '@leastwise/base/node/caller-stack.ts'
import { nextTurn as letEventLoopRun } from '@leastwise/base/node/pauses.ts'
import type { Block } from '../../block/open-block.ts'
import {
  type Call,
  type CallRequest,
  type Decision,
  type DecisionRules,
  decideCalls,
  type Outcome,
} from './decide-calls.ts'
import type { BlockState, Decide } from './state-types.ts'

/**
 * A caller that gets its result goes on with its own work, such as signing. A large group would thus block the event
 * loop. So its callers are answered in slices of this size, and the event loop runs in between.
 */
const CALLERS_PER_SLICE = 64

/** The calls that share a turn. */
export interface Group<State, Event> {
  /**
   * Decides the calls in order, each on the state after those before it. If another process writes first, `write` calls
   * this again with the newer state. The callers get the outcomes of the last decision.
   */
  readonly decide: (state: State) => Decision<State, Event>
  /** Whether none of the calls is a change. */
  readonly onlyReads: boolean
  /** How many turns in a row have ended with `try-again` before this one. */
  readonly retries: number
}

/**
 * - `done`: the last decision is durable, or has nothing to store.
 * - `try-again`: the decision is not stored. The calls get another turn, after the other waiting work of the block.
 */
export type GroupResult = 'done' | 'try-again'

export interface QueueOptions<State, Event> {
  readonly block: Pick<Block, 'checkOpen' | 'holdOpen' | 'name' | 'Refusal'>
  /** Runs a job while no other job of the block runs. */
  readonly inTurn: SerialQueue
  readonly evolve: DecisionRules<State, Event>['evolve']
  /** Returns the state after all stored events. */
  readonly durableState: () => State
  /** Decides the calls of a group on the newest state, and stores that decision. */
  readonly write: (group: Group<State, Event>) => Promise<GroupResult>
  /** Whether all waiting calls should fail with this error too, as when the store does not answer. */
  readonly failsAllCalls?: (error: unknown) => boolean
  /** Whether an earlier write has failed, but may still be stored. */
  readonly isInDoubt: () => boolean
}

interface Queue<State, Event> {
  readonly options: DecisionRules<State, Event> & QueueOptions<State, Event>
  waitingCalls: Call<State, Event>[]
  isRunning: boolean
  /** The error of the last failed turn. Several calls may have got it. */
  sharedError: unknown
}

/** What one turn has taken from the queue, and its last decision. */
interface Turn<State, Event> {
  calls: readonly Call<State, Event>[]
  /**
   * One outcome for each decided call, in the order of `calls`. It is empty before a decision. It is shorter than
   * `calls` if the record was full, and the remaining calls then need another turn.
   */
  outcomes: readonly Outcome<State, Event>[]
  /** The result of `isInDoubt` at the time of that decision. */
  wasInDoubt: boolean
}

function answerCall<State, Event>({ options }: Queue<State, Event>, outcome: Outcome<State, Event>): void {
  const { call } = outcome
  if ('refusal' in outcome) call.reject(outcome.refusal)
  else if (call.request.kind === 'read') call.resolve(options.durableState())
  else call.resolve(outcome.state)
}

/** Puts calls back at the front of the queue. */
function putBack<State, Event>(queue: Queue<State, Event>, calls: readonly Call<State, Event>[]): void {
  queue.waitingCalls = [...calls, ...queue.waitingCalls]
}

const needsWrite = <State, Event>(outcome: Outcome<State, Event>): boolean => 'writes' in outcome && outcome.writes

/**
 * Returns what a call gets after the write of its turn has failed. A call with events gets the error. A call without
 * events, such as a read, should still work, even on a full disk.
 */
function outcomeAfterFailure<State, Event>(
  { options }: Queue<State, Event>,
  { wasInDoubt }: Turn<State, Event>,
  outcome: Outcome<State, Event>,
  error: unknown,
): Outcome<State, Event> {
  const { call } = outcome
  const failedOutcome = { call, refusal: error }
  if (needsWrite(outcome)) return failedOutcome

  // A change without events must fail too, if an earlier write may still arrive. For example, the write that grants a
  // secret to a task has timed out. A call to take that secret away then finds nothing to do. If it reported success,
  // the late write could still give the secret to the task.
  const couldLateWriteUndoIt = wasInDoubt && call.request.kind === 'change'
  if (couldLateWriteUndoIt) return failedOutcome

  // The call was decided after the events of the calls before it, which are not stored. So it is decided again, alone.
  const { outcomes } = decideCalls(options, [call], options.durableState())
  // A single call always fits into a record, so the list has its outcome.
  const newOutcome = outcomes[0] ?? outcome
  return needsWrite(newOutcome) ? failedOutcome : newOutcome
}

/** Answers the calls of a turn that has thrown. The calls that did not fit into its record get another turn. */
function endFailedTurn<State, Event>(queue: Queue<State, Event>, turn: Turn<State, Event>, error: unknown): void {
  queue.sharedError = error
  for (const outcome of turn.outcomes) answerCall(queue, outcomeAfterFailure(queue, turn, outcome, error))

  const undecidedCalls = turn.calls.slice(turn.outcomes.length)
  const hasFailedBeforeDecision = turn.outcomes.length === 0
  if (hasFailedBeforeDecision) for (const call of undecidedCalls) call.reject(error)
  else putBack(queue, undecidedCalls)

  // A turn without calls was refused by `inTurn` before it began, and each further turn would be refused too.
  const hasNeverBegun = turn.calls.length === 0
  const areFurtherTurnsUseless = hasNeverBegun || queue.options.failsAllCalls?.(error) === true
  if (areFurtherTurnsUseless) for (const call of queue.waitingCalls.splice(0)) call.reject(error)
}

/** Moves all waiting calls into the turn. The turn notes each decision of the group that is returned. */
function formGroup<State, Event>(
  { options, waitingCalls }: Queue<State, Event>,
  turn: Turn<State, Event>,
  retries: number,
): Group<State, Event> {
  turn.calls = waitingCalls.splice(0)
  const decide = (state: State): Decision<State, Event> => {
    const decision = decideCalls(options, turn.calls, state)
    turn.outcomes = decision.outcomes
    turn.wasInDoubt = options.isInDoubt()
    return decision
  }
  const onlyReads = turn.calls.every(({ request }) => request.kind !== 'change')
  return { decide, onlyReads, retries }
}

/** Writes the waiting calls as one group, and answers them. After `failed`, the callers have the error. */
async function takeTurn<State, Event>(queue: Queue<State, Event>, retries: number): Promise<GroupResult | 'failed'> {
  const { inTurn, write } = queue.options
  const turn: Turn<State, Event> = { calls: [], outcomes: [], wasInDoubt: false }
  try {
    const result = await inTurn(async () => await write(formGroup(queue, turn, retries)))
    if (result === 'try-again') {
      putBack(queue, turn.calls)
      return 'try-again'
    }
    for (const [position, outcome] of turn.outcomes.entries()) {
      const beginsSlice = position > 0 && position % CALLERS_PER_SLICE === 0
      if (beginsSlice) await letEventLoopRun()
      answerCall(queue, outcome)
    }
    const undecidedCalls = turn.calls.slice(turn.outcomes.length)
    putBack(queue, undecidedCalls)
    return 'done'
  } catch (error) {
    endFailedTurn(queue, turn, error)
    return 'failed'
  }
}

/** Takes turns until no call waits. The block does not close before that. */
function startTurns<State, Event>(queue: Queue<State, Event>): void {
  const { block } = queue.options
  const takeTurns = async (): Promise<void> => {
    let retries = 0
    while (queue.waitingCalls.length > 0) {
      const result = await takeTurn(queue, retries)
      retries = result === 'try-again' ? retries + 1 : 0
    }
    queue.isRunning = false
  }
  queue.isRunning = true
  // A journal runs the application's own `decide`, which may look up the present user in the async context. But the
  // turns serve many callers, and would inherit the context of the first. With the npm package `cls-hooked`, a later
  // call without a context would then see the first caller's user.
  //
  // So a journal's turns run through the function that `keepLoadingContext` returns. It gives them the context in which
  // Leastwise was loaded, which has no user.
  const work = block.name === 'journal' ? keepLoadingContext()(takeTurns) : takeTurns()
  block.holdOpen(work)
}

/** One turn runs all decisions. But each must see the async context of its own caller, which may name a user. */
function inCallersContext<State, Event>(request: CallRequest<State, Event>): CallRequest<State, Event> {
  if (request.kind === 'read') return request
  return { kind: request.kind, decide: bindContext(request.decide) }
}

/** Adds a call to the queue, and resolves with its state once its turn is over. */
async function enqueue<State, Event>(queue: Queue<State, Event>, request: CallRequest<State, Event>): Promise<State> {
  try {
    return await new Promise<State>((resolve, reject) => {
      queue.waitingCalls.push({ request: inCallersContext(request), resolve, reject })
      if (!queue.isRunning) startTurns(queue)
    })
  } catch (error) {
    // Only an error that belongs to this call alone gets the stack of its caller.
    throw error === queue.sharedError ? error : withCallerStack(error, queue.options.block.Refusal)
  }
}

function createQueue<State, Event>(options: Queue<State, Event>['options']): Queue<State, Event> {
  return { options, waitingCalls: [], isRunning: false, sharedError: null }
}

/** Returns the methods `commit` and `sync` of a state, with one queue. Both are refused once the block closes. */
export function createCommitQueue<State, Event>(
  options: QueueOptions<State, Event>,
): Pick<BlockState<State, Event>, 'commit' | 'sync'> {
  const queue = createQueue(options)
  return {
    commit: async (decide) => {
      options.block.checkOpen()
      return await enqueue(queue, { kind: 'change', decide })
    },
    // `housekeeping` is a `decide` for routine events that a read stores on its way, such as the CA's present time.
    sync: async (housekeeping) => {
      options.block.checkOpen()
      if (housekeeping === undefined) return await enqueue(queue, { kind: 'read' })
      return await enqueue(queue, { kind: 'read-with-housekeeping', decide: housekeeping })
    },
  }
}

/** Returns the method `rewrite` of a state. Its `write` stores the whole state. It works while the block closes. */
export function createRewriteQueue<State, Event>(
  options: QueueOptions<State, Event>,
): (decide: Decide<State, Event>) => Promise<State> {
  const queue = createQueue({ ...options, isRewrite: true })
  return (decide) => enqueue(queue, { kind: 'change', decide })
}

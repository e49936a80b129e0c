// A worker's main loop: it polls the server, applies the answer to its tasks, and gives the list of evictions to its
// identity. A failed poll stops no task. Only the application's signal, an eviction or a closed identity ends the loop.
//
// A round is one pass of that loop. A set is the part of an answer that has the tasks and values, or only their changes
// since the set that the worker's cursor names. `position` chooses what the next poll asks for. The tag of an answer
// names its version of the tasks, values and evictions.
//
// A quiet poll stays open while nothing changes, and the server sends only heartbeats. If the worker then has something
// new to say, it aborts that poll with the reason `OUTDATED`.

import type { Agent } from 'node:https'
import { awaitUnlessAborted, type Clock, createBackoff, saysEvicted, timeoutError } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { type IdentityLink, OUTDATED } from '@leastwise/protocol/links/block-links.ts'
import { type Answer, decodeAnswer } from '@leastwise/secrets/wire/answer.ts'
import type { LinkedIdentity } from '../read-identity-link.ts'
import type { ReceiveOptions } from '../receive-options.ts'
import type { Reporter } from '../reporter.ts'
import type { WorkerTasks } from '../runs/worker-tasks.ts'
import { type AnswerDeadline, ASK_TIMEOUT_MS, createAnswerDeadline } from './answer-deadline.ts'
import { createPollPosition, type PollPosition } from './poll-position.ts'
import { beginQuietPoll, type QuietPoll } from './quiet-poll.ts'

/** A server that answers at once without a change is asked this often. */
const POLL_MS = 1000
const RETRY_PAUSES = { firstMs: 200, maxMs: 5000 }

interface LoopParts extends Reporter {
  readonly identity: ReceiveOptions['identity']
  readonly link: LinkedIdentity
  /** The application's own transport. Either this or `send` is set. */
  readonly ask: ReceiveOptions['ask']
  readonly send: IdentityLink['askSecrets']
  readonly tasks: WorkerTasks
  readonly clock: Clock
  readonly signal: AbortSignal
  readonly isEvicted: () => boolean
  readonly reportRequest: (error: unknown, isRepeated: boolean) => void
}

interface ClientOptions {
  readonly agent: Agent
}

const unanswered = (request: string): Error =>
  timeoutError(
    'MANAGER_UNREACHABLE',
    `${request} has had no answer within ${ASK_TIMEOUT_MS} ms, or the answer arrived too slowly; check the server and the network`,
  )

/** The server's response to a poll. */
interface Polled<Content> {
  readonly content: Content
  /** Whether another request can use the poll's connection. A server that stops answers each poll, and then ends it. */
  readonly isConnectionFree: boolean
}

async function sendPoll(
  { ask, send, tasks }: LoopParts,
  poll: ReturnType<PollPosition['beginPoll']>,
  client: ClientOptions,
  { signal, onBytes }: AnswerDeadline,
  quietPoll: QuietPoll | null,
): Promise<Polled<unknown>> {
  const request = async (): Promise<Polled<unknown>> => {
    // Nothing is known of the connections of the application's own transport.
    if (send === undefined) return { content: await ask?.(poll.after, { ...client, signal }), isConnectionFree: false }
    let isConnectionFree = true
    const onLastResponse = (): void => {
      isConnectionFree = false
    }
    const listeners = { onBytes, onHeartbeat: quietPoll?.onHeartbeat, onLastResponse }
    const content = await send({ ...poll, ...tasks.nextStatus() }, signal, listeners)
    return { content, isConnectionFree }
  }
  try {
    return await awaitUnlessAborted(request(), signal)
  } catch (error) {
    if (!signal.aborted || signal.reason === OUTDATED) throw error
    throw unanswered(send === undefined ? 'ask' : "the request for this worker's tasks")
  } finally {
    // A heartbeat starts a check of the files. Nothing else may touch the tasks until that check has ended.
    await quietPoll?.checked()
  }
}

/** Polls once, and makes the tasks match the answer. */
async function updateTasks(
  parts: LoopParts,
  position: PollPosition,
  client: ClientOptions,
  deadline: AnswerDeadline,
  quietPoll: QuietPoll | null,
): Promise<Polled<Answer>> {
  const { identity, send, tasks } = parts
  // `ask` cannot carry a cursor, so it gets only complete sets.
  const poll = position.beginPoll(send === undefined ? '' : tasks.cursor())
  // This reports each finished task again that the server has not released yet.
  tasks.repeatReports()
  const { content, isConnectionFree } = await sendPoll(parts, poll, client, deadline, quietPoll)
  try {
    const answer = decodeAnswer(content, identity.nodeId, poll.cursor)
    // Without a set, no task or value has changed. The worker then only checks its files, and repeats what has failed.
    if (answer.set === undefined) await tasks.repair()
    else {
      await tasks.apply(answer.set)
      position.noteAppliedSet(answer.set.type)
    }
    return { content: answer, isConnectionFree }
  } catch (error) {
    position.noteInvalidAnswer()
    throw error
  }
}

/** Gives a list of evictions to the identity. Returns whether the next list may continue it, or must be whole. */
async function passOnEvictions({ identity, link, report }: LoopParts, list: string): Promise<boolean> {
  try {
    await identity.updateEvictions(list)
  } catch (error) {
    // An identity beside its CA needs no list, and throws a `TypeError`.
    const isRefused = !(error instanceof TypeError)
    if (isRefused) {
      report(error)
      return false
    }
  }
  return link.takesContinuedList()
}

/** Returns a factor between 0.5 and 1 for a node's pauses, so that a fleet does not return at one moment. */
const jitterOf = (nodeId: string): number => 0.5 + (systemDigest.sha256(Buffer.from(nodeId))[0] ?? 0) / 512

export async function pollUntilStopped(parts: LoopParts): Promise<void> {
  const { identity, link, tasks, clock, signal, isEvicted } = parts
  const position = createPollPosition(clock, link.countEvictedServers)
  const backoff = createBackoff(RETRY_PAUSES)
  const jitter = jitterOf(identity.nodeId)
  let failureCount = 0
  const isOver = (): boolean => signal.aborted || isEvicted()
  // A server is lost if it was evicted after the poll began. Its answer may be forged.
  const isAnswerWanted = (): boolean => !isEvicted() && !position.hasLostServer()

  /** Returns the pause before the next round. */
  const runRound = async (client: ClientOptions): Promise<number> => {
    using deadline = createAnswerDeadline(signal, clock, isAnswerWanted)
    const askedAt = clock.now()
    // After a failure, the poll must not be quiet, because only an answer ends the backoff, and a heartbeat does not.
    const mayBeQuiet = parts.send !== undefined && failureCount === 0
    const quietPoll = mayBeQuiet ? beginQuietPoll(parts, deadline) : null
    const { content: answer, isConnectionFree } = await updateTasks(parts, position, client, deadline, quietPoll)
    const continuesList = await passOnEvictions(parts, answer.evictions)
    const hasNews = position.advance(answer, continuesList)
    if (answer.tag === null) {
      // Without a tag, the CA does not know this node. A restored CA learns of it from its renewal.
      if (!isOver()) await awaitUnlessAborted(identity.renewNow(), deadline.signal)
      return backoff.next()
    }
    failureCount = 0
    backoff.reset()
    // The next poll is the receipt for the new tasks only if their files are written by then.
    if (!isOver()) await tasks.servicesStarted()
    if (isConnectionFree && !isOver()) await link.renewIfDueSoon()
    const elapsedMs = Math.max(0, clock.now() - askedAt)
    return hasNews ? 0 : POLL_MS - elapsedMs
  }
  /** Returns the pause after a failed round. */
  const recover = async (error: unknown): Promise<number> => {
    // The worker itself has cut a quiet poll.
    if (error === OUTDATED) return 0
    failureCount += 1
    if (saysEvicted(error) || !signal.aborted) parts.reportRequest(error, failureCount > 1)
    // A repair of the files needs no server.
    if (!isOver()) await tasks.repair()
    return backoff.next() * jitter
  }

  while (!isOver()) {
    // This throws if the identity is closed.
    const client = identity.clientOptions()
    const pauseMs = await runRound(client).catch(recover)
    // The reporter needs to know the rounds, because it does not repeat a warning of the previous round.
    parts.endRound()
    if (!isOver()) await clock.sleep(Math.max(0, pauseMs), { signal }).catch(() => undefined)
  }
}

// The reads and commands of this member that wait for their result. Raft may drop a request in silence. So each one is
// repeated each second, and for each new leader.

import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { describeError } from './http.ts'

const REPEAT_MS = 1000
const GIVE_UP_MS = 10_000

interface Call {
  kind: 'read' | 'command'
  /** The index that this member must have applied before it answers a read. The leader names it. */
  readIndex: number
  submit: () => void
  resolve: (isAccepted: boolean) => void
  reject: (error: Error) => void
}

/** Raft has given no result. A command may still take effect. */
export class NoResultError extends Error {}

/** Repeats an action while it fails for want of a majority. */
export async function waitForMajority<Result>(action: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await action()
    } catch (error) {
      const isOutage = error instanceof NoResultError || (error as { code?: string }).code === 'STORE_FAILED'
      if (!isOutage) throw error
      console.error(`waiting: ${describeError(error)}`)
      await sleep(REPEAT_MS)
    }
  }
}

/** `schedule` runs an action when the Raft library is free. */
export function createCalls(schedule: (action: () => void) => void) {
  const calls = new Map<string, Call>()

  function start(kind: Call['kind'], submitAs: (callId: string) => void): Promise<boolean> {
    const callId = randomUUID()
    function submit(): void {
      schedule(() => {
        // The result may have arrived while this repetition waited.
        if (calls.has(callId)) submitAs(callId)
      })
    }
    const result = new Promise<boolean>((resolve, reject) => {
      calls.set(callId, { kind, readIndex: Infinity, submit, resolve, reject })
    })
    const repeat = setInterval(submit, REPEAT_MS)
    const giveUp = setTimeout(() => {
      calls.get(callId)?.reject(new NoResultError('no majority of the members answers'))
    }, GIVE_UP_MS)
    submit()
    return result.finally(() => {
      clearInterval(repeat)
      clearTimeout(giveUp)
      calls.delete(callId)
    })
  }

  function finishCommand(callId: string, isAccepted: boolean): void {
    calls.get(callId)?.resolve(isAccepted)
  }

  function setReadIndex(callId: string, index: number): void {
    const call = calls.get(callId)
    if (call !== undefined) call.readIndex = Math.min(call.readIndex, index)
  }

  function finishReads(appliedIndex: number): void {
    for (const call of calls.values()) if (call.readIndex <= appliedIndex) call.resolve(true)
  }

  function failCommands(error: Error): void {
    for (const call of calls.values()) if (call.kind === 'command') call.reject(error)
  }

  function repeatAll(): void {
    for (const call of calls.values()) call.submit()
  }

  return { start, finishCommand, setReadIndex, finishReads, failCommands, repeatAll }
}

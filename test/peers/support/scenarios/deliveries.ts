// Delivers, replaces and withdraws the files of two tasks without waiting. The reader and the mount answer in a random
// order, and sometimes fail.

import type { SecretFile, SecretMount } from '@leastwise/secrets/parts'
import { type Scenario, type Stage, settle } from './scenario.ts'

const STEPS = 60

async function play({ release, dice, trace }: Stage): Promise<void> {
  const waitingAnswers: (() => void)[] = []
  const awaitTurn = async (request: string): Promise<void> => {
    trace.note(request)
    await new Promise<void>((resolve) => waitingAnswers.push(resolve))
    if (dice.oneIn(10)) throw new Error(`${request} fails`)
  }
  const answerOne = (): void => waitingAnswers.splice(dice.below(waitingAnswers.length), 1)[0]?.()

  const memory = release.memoryMount()
  const placedFiles: SecretFile[] = []
  const mount: SecretMount = {
    ...memory,
    place: async (taskId, directory, files, options) => {
      placedFiles.push(...files)
      trace.note(
        directory,
        files.map(({ name, uid, gid, mode }) => [name, uid, gid, mode]),
        Object.keys(options),
      )
      await awaitTurn(`place ${taskId}`)
      return await memory.place(taskId, directory, files, options)
    },
    withdraw: async (taskId) => {
      await awaitTurn(`withdraw ${taskId}`)
      return await memory.withdraw(taskId)
    },
  }

  const aborts: AbortController[] = []
  const deliver = async (taskId: string, step: number): Promise<string> => {
    const references = [
      { secretId: 's1', target: 'pin', ...(dice.oneIn(8) && { uid: 7 }) },
      { secretId: 's2', target: dice.oneIn(12) ? 'pin' : 'key' },
    ]
    const plan = release.planDelivery(taskId, references, dice.oneIn(8) ? null : { uid: 5, gid: 6 })
    const read = async (secretId: string): Promise<string> => {
      await awaitTurn(`read ${secretId} for call ${step}`)
      return 'v'.repeat(step + 1)
    }
    const stop = new AbortController()
    aborts.push(stop)
    return await release.deliver(mount, plan, { read }, { replace: !dice.oneIn(4), signal: stop.signal })
  }

  const calls: Promise<unknown>[] = []
  for (let step = 0; step < STEPS; step += 1) {
    const taskId = dice.pick(['web', 'job'])
    const roll = dice.below(100)
    if (roll < 22) calls.push(trace.call(`call ${step}: deliver`, () => deliver(taskId, step)))
    else if (roll < 27) calls.push(trace.call(`call ${step}: withdraw`, () => release.withdraw(mount, taskId)))
    else if (roll < 30) calls.push(trace.call(`call ${step}: keep one`, () => release.withdrawExcept(mount, [taskId])))
    else if (roll < 33) aborts.pop()?.abort(new Error('the caller has aborted'))
    else answerOne()
    if (dice.oneIn(4)) continue
    await settle()
    const wiped = placedFiles.map(({ value }) => value.wiped)
    trace.note('the size of the file', memory.files(taskId)?.get('pin')?.value.sizeBytes, 'wiped', wiped)
  }
  await settle()
  while (waitingAnswers.length > 0) {
    answerOne()
    await settle()
  }
  await Promise.all(calls)
}

export const DELIVERIES: Scenario = {
  play,
  seeds: 40,
  cases: ['deliver returns', 'TASK_WITHDRAWN', 'TASK_DELIVERED', 'TARGET_DUPLICATE', 'the caller has aborted', 'fails'],
}

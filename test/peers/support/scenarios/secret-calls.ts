// Calls the methods of `openSecrets` without waiting for them. The store and the CA answer in a random order, and
// sometimes fail. The trace has the order of all writes, results and events.

import { AsyncLocalStorage } from 'node:async_hooks'
import type { OpenSecrets } from '@leastwise/secrets/node'
import { generateUnlockKey } from '@leastwise/tokens/node'
import { sleepForEver } from '../../../model/increments/stepped-worker.ts'
import { testStore } from '../../../support/test-store.ts'
import { describeError, type Scenario, type Stage, settle, stopTime } from './scenario.ts'

const STEPS = 80

/** Holds the requests to the store and to the CA, until the scenario answers them. */
class SlowPeers {
  readonly waitingAnswers: (() => void)[] = []
  readonly callLabel = new AsyncLocalStorage<string>()
  readonly #records = testStore().store
  readonly #stage: Stage
  isSlow = false

  constructor(stage: Stage) {
    this.#stage = stage
  }

  /** Waits for the scenario, and returns whether the request fails. */
  async #awaitTurn(request: string): Promise<boolean> {
    this.#stage.trace.note(request, 'in the context of', this.callLabel.getStore())
    if (this.isSlow) await new Promise<void>((resolve) => this.waitingAnswers.push(resolve))
    return this.isSlow && this.#stage.dice.oneIn(12)
  }

  answerOne(): void {
    this.waitingAnswers.splice(this.#stage.dice.below(this.waitingAnswers.length), 1)[0]?.()
  }

  readonly store = {
    ...this.#records,
    pollMs: 60_000,
    append: async (name: string, index: number, record: Uint8Array): Promise<boolean> => {
      const fails = await this.#awaitTurn(`append ${index} with ${record.length} bytes`)
      const isLost = fails && this.#stage.dice.oneIn(2)
      const isStored = !isLost && (await this.#records.append(name, index, record))
      if (fails) throw new Error('the store is down')
      return isStored
    },
    trim: async (name: string, before: number): Promise<void> => {
      this.#stage.trace.note('trim before', before)
      await this.#records.trim(name, before)
    },
  }

  readonly ca = {
    clusterId: 'c',
    evictions: async (): Promise<string> => '',
    node: async (nodeId: string) => {
      if (await this.#awaitTurn(`ca.node ${nodeId}`)) throw new Error('the CA is down')
      return nodeId === 'unknown' ? null : { zone: 'pay' }
    },
  }
}

async function callAtRandom({ dice }: Stage, secrets: OpenSecrets): Promise<unknown> {
  const name = dice.pick(['a', 'b', 'c'])
  const taskId = dice.pick(['t1', 't2'])
  const nodeId = dice.pick(['n1', 'n1', 'n2', 'unknown'])
  const roll = dice.below(100)
  if (roll < 12) return await describeState(secrets)
  if (roll < 42) await secrets.put(name, `value ${roll}`)
  else if (roll < 67) await secrets.remove(name)
  else if (roll < 82) await secrets.grant({ taskId, nodeId, files: { pin: name } })
  else if (roll < 94) await secrets.release(taskId)
  else await secrets.setZones(name, [dice.pick(['pay', 'web'])])
  return 'nothing'
}

async function describeState(secrets: OpenSecrets): Promise<unknown> {
  const [list, grants] = await Promise.all([secrets.list(), secrets.grants()])
  return [list.map(({ name, version, zones }) => ({ name, version, zones })), grants.map(({ taskId }) => taskId)]
}

async function play(stage: Stage): Promise<void> {
  const { release, dice, trace } = stage
  using _time = stopTime()
  const peers = new SlowPeers(stage)
  const options = {
    store: peers.store,
    ca: peers.ca,
    unlockKey: generateUnlockKey(),
    clock: { now: () => 1e12, sleep: sleepForEver },
    deferErasure: dice.oneIn(4),
  }
  const secrets = await release.openSecrets({ ...options, onEvent: (event) => trace.note('event', event) })
  const calls: Promise<unknown>[] = []
  const beginCall = (label: string, call: () => Promise<unknown>): void => {
    const ended = peers.callLabel.run(label, call).then(
      (result) => trace.note(label, 'returns', result),
      (error: unknown) => {
        const namesCaller = (error as Error).stack?.includes(callAtRandom.name)
        trace.note(label, 'throws', describeError(error), 'and names its caller:', namesCaller)
      },
    )
    calls.push(ended)
  }

  peers.isSlow = true
  for (let step = 0; step < STEPS; step += 1) {
    if (dice.below(5) < 2) beginCall(`call ${step}`, () => callAtRandom(stage, secrets))
    else peers.answerOne()
    if (!dice.oneIn(3)) await settle()
  }
  // Several calls still wait when the block closes.
  for (let count = 0; count < 4; count += 1) beginCall(`last call ${count}`, () => callAtRandom(stage, secrets))
  beginCall('close', secrets.close)
  await settle()
  peers.isSlow = false
  while (peers.waitingAnswers.length > 0) peers.answerOne()
  await Promise.all(calls)

  await using reopened = await release.openSecrets(options)
  trace.note('stored', await describeState(reopened))
}

export const SECRET_CALLS: Scenario = {
  play,
  seeds: 40,
  cases: ['trim before', 'NODE_UNKNOWN', 'STORE_FAILED', 'the CA is down', 'names its caller: true'],
}

// Runs one task of a worker again and again, and ends it in each way: by its `run`, by its process, by a release, by an
// eviction, and by the worker's stop. The scenario decides when a poll is answered, and when a grace period is over.

import { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { globalAgent } from 'node:https'
import { dirname, join } from 'node:path'
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises'
import type { Clock } from '@leastwise/base'
import { IDENTITY_LINK, type IdentityLink } from '@leastwise/base/node'
import type { OpenSecrets, ReceiveOptions } from '@leastwise/secrets/node'
import { generateUnlockKey } from '@leastwise/tokens/node'
import { SUPERVISOR_LAG_MS } from '../../../../packages/secrets/src/linux/supervisor-stop.ts'
import { sleepForEver } from '../../../model/increments/stepped-worker.ts'
import { linkOf } from '../../../secrets/node/support.ts'
import { testStore } from '../../../support/test-store.ts'
import { describeError, type Scenario, type Stage, settle, stopTime } from './scenario.ts'

const STEPS = 30
const NODE_ID = 'n1'
const TASK_ID = 'report'
// The clock recognizes these waits by their lengths.
const GRACE_MS = 7001
const DRAIN_MS = 7002
const EVICTION_LOOK_MS = 250
const MAX_POLL_PAUSE_MS = 1000

type Task = Parameters<ReceiveOptions['run']>[0]

/** One call of `run`. `end` lets it end by itself. */
interface Run {
  readonly task: Task
  readonly end: () => Promise<void> | void
}

class Scene {
  readonly runs: Run[] = []
  readonly stop = new AbortController()
  /** Each of these ends a wait of the worker. */
  readonly sleepers = new Set<{ readonly ms: number; readonly wake: () => void }>()
  readonly stage: Stage
  readonly server: OpenSecrets
  readonly identity
  answerPoll: (() => void) | undefined
  /** The starts of programs. Each resolves with a function that waits for the program, if it was killed. */
  readonly programs: Promise<() => Promise<unknown>>[] = []

  constructor(stage: Stage, server: OpenSecrets) {
    this.stage = stage
    this.server = server
    const link: Partial<IdentityLink> = { askSecrets: async (message) => await this.send({ ...message }) }
    this.identity = {
      [IDENTITY_LINK]: link,
      nodeId: NODE_ID,
      isEvicted: false,
      clientOptions: () => ({ agent: globalAgent }),
      updateEvictions: async () => undefined,
      renewNow: async () => undefined,
    }
  }

  readonly clock: Clock = {
    now: () => 1e12,
    sleep: async (ms, { signal }) => {
      const isPauseBetweenPolls = ms !== EVICTION_LOOK_MS && ms <= MAX_POLL_PAUSE_MS
      if (isPauseBetweenPolls) {
        await nextTurn()
        return
      }
      signal.throwIfAborted()
      if (ms === GRACE_MS) this.stage.trace.note('a grace period begins')
      await new Promise<void>((wake, reject) => {
        this.sleepers.add({ ms, wake })
        signal.addEventListener('abort', () => reject(new Error('aborted')))
      })
    },
  }

  wake(ms: number): void {
    for (const sleeper of this.sleepers) if (sleeper.ms === ms && this.sleepers.delete(sleeper)) sleeper.wake()
  }

  async send(message: Readonly<Record<string, unknown>>): Promise<string> {
    if ('ended' in message) this.stage.trace.note('the worker reports the exit codes', message['exitCodes'])
    else await new Promise<void>((resolve) => (this.answerPoll = resolve))
    return await linkOf(this.server).answer(NODE_ID, message, AbortSignal.abort())
  }

  /** Returns a child process that exists only in memory, so that its signals arrive in a fixed order. */
  runFakeChild(task: Task, label: string): ChildProcess {
    const { dice, trace } = this.stage
    const child = Object.assign(new ChildProcess(), { pid: -1 })
    const exit = (exitCode: number | null, signalCode: string | null): void => {
      if (child.exitCode === null && child.signalCode === null)
        Object.assign(child, { exitCode, signalCode }).emit('exit', exitCode, signalCode)
    }
    child.kill = (signal) => {
      trace.note(label, 'gets', signal, 'with files:', existsSync(task.directory))
      Object.assign(child, { killed: true })
      if (signal === 'SIGKILL') queueMicrotask(() => exit(null, signal))
      return true
    }
    const end = async (): Promise<void> => {
      if (!dice.oneIn(8)) {
        exit(dice.pick([0, 3]), null)
        return
      }
      // A supervisor signals the program, and perhaps the worker too.
      exit(null, 'SIGTERM')
      if (dice.oneIn(2)) this.stop.abort()
      await settle()
      await pause(SUPERVISOR_LAG_MS + 10)
    }
    this.runs.push({ task, end })
    return child
  }

  /** Starts a real program that ignores SIGTERM. `run` does not wait for it, or rejects at its signal. */
  async runProgram(task: Task, rejectsAtSignal: boolean): Promise<void> {
    const start = async (): Promise<() => Promise<unknown>> => {
      const script = 'trap "" TERM; echo ready; read line; exit 4'
      const { child, exited } = await task.start('/bin/sh', ['-c', script], { stdio: 'pipe' })
      await once(child.stdout!, 'data')
      const end = async (): Promise<void> => {
        child.stdin!.on('error', () => undefined).end()
        await exited
      }
      this.runs.push({ task, end })
      return async () => existsSync(dirname(task.directory)) || (await exited)
    }
    const started = start()
    this.programs.push(started.catch(() => async () => undefined))
    await started
    if (rejectsAtSignal) await sleepForEver(0, task)
  }

  run(task: Task): unknown {
    const { dice, trace } = this.stage
    const label = `run ${this.runs.length}`
    const kind = dice.pick(['resolves', 'rejects', 'obeys', 'throws', 'child', 'child', 'program', 'program'])
    trace.note(label, kind, 'and begins with', Object.keys(task))
    task.signal.addEventListener('abort', () => trace.note(label, 'is told to stop'))
    if (kind === 'throws') throw new Error('run has thrown')
    if (kind === 'child') return this.runFakeChild(task, label)
    if (kind === 'program') return this.runProgram(task, dice.oneIn(2))
    return new Promise<void>((resolve, reject) => {
      const fail = (): void => reject(new Error('run has failed'))
      if (kind === 'obeys') task.signal.addEventListener('abort', fail)
      this.runs.push({ task, end: kind === 'rejects' ? fail : resolve })
    })
  }

  async act(): Promise<void> {
    const { dice, trace } = this.stage
    const { server } = this
    const roll = dice.below(100)
    const grant = { taskId: TASK_ID, nodeId: NODE_ID, files: { pin: 'db' } }
    if (roll < 35) await trace.call('grant', async () => await server.grant(grant))
    else if (roll < 47) await trace.call('release', async () => await server.release(TASK_ID))
    else if (roll < 53) await server.put('db', `value ${roll}`)
    else if (roll < 80) await this.runs.at(dice.pick([-1, -1, -2]))?.end()
    else if (roll < 90) this.wake(GRACE_MS)
    else if (roll < 94) this.removeFiles()
    else if (roll < 97) this.stop.abort()
    else if (roll < 99) this.wake(DRAIN_MS)
    else this.identity.isEvicted = true
  }

  removeFiles(): void {
    const directory = this.runs.at(-1)?.task.directory
    if (directory !== undefined) rmSync(join(directory, 'pin'), { force: true })
  }

  async settle(): Promise<void> {
    await settle()
    for (const started of this.programs) await (await started)()
    await settle()
  }

  /** Lets the worker poll, and look whether it is evicted. */
  async letWorkerGoOn(): Promise<void> {
    await this.settle()
    this.answerPoll?.()
    await this.settle()
    this.wake(EVICTION_LOOK_MS)
    await this.settle()
    const pins = this.runs.map(({ task }) => join(task.directory, 'pin'))
    this.stage.trace.note('files', ...pins.map((pin) => existsSync(pin) && readFileSync(pin, 'utf8')))
  }
}

async function play(stage: Stage): Promise<void> {
  const { release, dice, trace } = stage
  using _time = stopTime()
  await using server = await release.openSecrets({
    store: { ...testStore().store, pollMs: 60_000 },
    unlockKey: generateUnlockKey(),
    ca: { clusterId: 'c', node: async () => ({ zone: 'pay' }), evictions: async () => '' },
    clock: { now: () => 1e12, sleep: sleepForEver },
    onEvent: (event) => event.event === 'task-ended' && trace.note(event),
  })
  await server.put('db', 'first value')
  const scene = new Scene(stage, server)
  let hasEnded = false
  const receive = async () =>
    await release.receiveSecrets({
      identity: scene.identity,
      clock: scene.clock,
      signal: scene.stop.signal,
      stopGraceMs: dice.pick([0, GRACE_MS, GRACE_MS]),
      drainMs: dice.pick([0, DRAIN_MS]),
      run: (task) => scene.run(task),
      onError: (error, taskId) => trace.note('onError', taskId, describeError(error)),
    })
  const worker = trace.call('receiveSecrets', receive).then(() => (hasEnded = true))
  const isRunning = (): boolean => !hasEnded
  while (scene.answerPoll === undefined && isRunning()) await settle()

  for (let step = 0; step < STEPS && isRunning(); step += 1) {
    await scene.act()
    await scene.letWorkerGoOn()
  }
  scene.stop.abort()
  for (const ms of [DRAIN_MS, GRACE_MS]) {
    await scene.letWorkerGoOn()
    scene.wake(ms)
  }
  await scene.letWorkerGoOn()
  await worker
  trace.note('grants', (await server.grants()).length)
}

export const TASK_ENDS: Scenario = {
  play,
  seeds: 24,
  cases: [
    'a grace period begins',
    'gets SIGKILL',
    'exit codes [ 0 ]',
    'exit codes [ 3 ]',
    'exit codes [ 4 ]',
    'exit codes [ null ]',
    'run has failed',
    'returns evicted',
  ],
}

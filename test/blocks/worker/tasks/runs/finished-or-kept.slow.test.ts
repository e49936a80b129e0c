// A task has an outcome only if the machine has let it start, and no stop of its worker has reached it.
import { type ChildProcess, type StdioOptions, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { createManualClock, type StartingTask } from 'leastwise/secrets/node'
import { describe, expect, it } from 'vitest'
import { breakWrapper } from '../../../../support/broken-wrapper.ts'
import { requires } from '../../../../support/probes.ts'
import { until } from '../../../../support/until.ts'
import { openLinkedPair, startReceiver } from '../../support.ts'

type Way = 'start' | 'a returned child'
type Result = number | null | 'blocked' | 'kept'

/** What the body of `run` can do. `run` returns the result of the body. */
interface Scene {
  readonly task: StartingTask
  readonly sh: (script: string, stdio?: StdioOptions) => Promise<ChildProcess>
  /** Resolves when the script has printed something. */
  readonly up: (script: string) => Promise<ChildProcess>
  readonly stop: () => void
  /** Stops the worker when the wipe of this task has begun. So that wipe must not wait for the outcome. */
  readonly stopAtEnd: () => Scene
  readonly endDrain: () => Promise<void>
}

interface Row {
  readonly situation: string
  readonly result: Result
  /** In a namespace, a fatal signal gives an exit code. */
  readonly ofStart?: Result
  readonly only?: Way
  readonly drainMs?: number
  readonly errors?: readonly RegExp[]
  readonly run: (scene: Scene) => unknown
}

const drainMs = 5000
const SERVICE = 'trap "exit 0" TERM; echo up; while :; do sleep 0.05; done'
const NOT_STARTED = /has not started, because its isolation failed/
const SIGNALS = [
  ['INT', 130],
  ['TERM', 143],
] as const

/** The probe precedes the check of a request. So the worker then knows its machine, and has started no program. */
const probe = async ({ task }: Scene) => await task.start('/missing').catch(() => undefined)

const ROWS: readonly Row[] = [
  ...[0, 1, 32, 137, 255].map(
    (code): Row => ({
      situation: `a program exits with ${code} just before the stop`,
      result: code,
      run: async ({ stopAtEnd }) => await stopAtEnd().sh(`exit ${code}`),
    }),
  ),
  {
    situation: 'the host kills its program just before the stop',
    result: null,
    ofStart: 143,
    run: async ({ stopAtEnd }) => {
      const child = await stopAtEnd().up('echo up; exec sleep 600')
      child.kill()
      return child
    },
  },
  {
    situation: 'the host signals its program just before the stop',
    result: 143,
    only: 'start',
    run: async ({ stopAtEnd }) => {
      const { child, signal } = await stopAtEnd().task.start('sh', ['-c', 'echo up; exec sleep 600'], { stdio: 'pipe' })
      child.stdout?.once('data', () => signal('SIGTERM'))
    },
  },
  ...SIGNALS.flatMap(([name, code]): Row[] => [
    {
      situation: `a foreign SIG${name} ends a program, and the worker runs on`,
      result: null,
      ofStart: code,
      run: async ({ sh }) => await sh(`kill -${name} $$`),
    },
    {
      situation: `a foreign SIG${name} ends a program just before the stop`,
      result: 'kept',
      run: async ({ stopAtEnd }) => await stopAtEnd().sh(`kill -${name} $$`),
    },
    {
      situation: `a foreign SIG${name} ends a program during the drain`,
      result: 'kept',
      drainMs,
      run: async ({ sh, stop }) => await sh(`kill -${name} $$`).finally(stop),
    },
  ]),
  {
    situation: 'a program has failed before a foreign signal ends the next one',
    result: 3,
    only: 'start',
    run: async ({ sh, stopAtEnd }) => {
      await once(await sh('exit 3'), 'exit')
      await stopAtEnd().sh('kill $$')
    },
  },
  ...[0, 3].map(
    (code): Row => ({
      situation: `a program starts and exits with ${code} during the drain`,
      result: code,
      drainMs,
      run: async ({ sh, stop }) => {
        stop()
        return await sh(`exit ${code}`)
      },
    }),
  ),
  {
    situation: 'a program exits with 0 in the grace period',
    result: 'kept',
    run: async ({ up, stop }) => await up(SERVICE).finally(stop),
  },
  {
    situation: 'a program outlasts the drain, and exits with 0 in the grace period',
    result: 'kept',
    drainMs,
    run: async ({ up, stop, endDrain }) => await up(SERVICE).finally(stop).finally(endDrain),
  },
  { situation: 'run stops a worker with drainMs', result: 0, only: 'start', drainMs, run: ({ stop }) => stop() },
  { situation: 'run stops a worker without drainMs', result: 'kept', only: 'start', run: ({ stop }) => stop() },
  {
    situation: 'the probe fails',
    result: 'blocked',
    only: 'start',
    errors: [/cannot keep tasks apart.*printed: no keyring$/],
    run: async ({ sh }) => {
      breakWrapper(122)
      await sh('true')
    },
  },
  ...[122, 255].flatMap((code): Row[] => [
    {
      situation: `a wrapper exits with ${code}, and a new probe fails`,
      result: 'blocked',
      only: 'start',
      errors: [NOT_STARTED],
      run: async (scene) => {
        await probe(scene)
        breakWrapper(code)
        await scene.sh('true')
      },
    },
    {
      situation: `a wrapper exits with ${code}, and a new probe passes`,
      result: null,
      only: 'start',
      errors: [NOT_STARTED],
      run: async ({ sh }) => {
        breakWrapper(code, 'true')
        await sh('true')
      },
    },
  ]),
  {
    situation: 'a wrapper fails, and run rejects at its exit',
    result: 'blocked',
    only: 'start',
    errors: [/declined/, NOT_STARTED],
    run: async (scene) => {
      await probe(scene)
      breakWrapper(122)
      await once(await scene.sh('true'), 'exit')
      throw new Error('declined')
    },
  },
  {
    situation: 'a wrapper fails after another program has run',
    result: null,
    only: 'start',
    errors: [NOT_STARTED],
    run: async ({ sh }) => {
      await once(await sh('true'), 'exit')
      breakWrapper(122)
      await sh('true')
    },
  },
  {
    situation: 'the host closes all streams of a program',
    result: 7,
    only: 'start',
    run: async ({ sh }) => {
      for (const stream of (await sh('exit 7')).stdio) stream?.destroy()
    },
  },
  ...[4, 8, 9].map(
    (count): Row => ({
      situation: `a program finds exactly its ${count} streams`,
      result: 7,
      only: 'start',
      run: async ({ sh }) =>
        await sh(
          `echo >&${count - 1} && [ ! -e /proc/$$/fd/${count} ] && ! env | grep CARRIED && exit 7`,
          Array.from({ length: count }, () => 'pipe' as const),
        ),
    }),
  ),
]

/** Runs one task, and returns what the server learns of it. */
async function play(row: Row, way: Way) {
  const [pair, clock, errors] = [await openLinkedPair(), createManualClock(), [] as string[]]
  const told: Result[] = []
  pair.net.send = async (message, signal) => {
    const { exitCodes = [], blocked = [] } = message as { exitCodes?: Result[]; blocked?: string[] }
    told.push(...exitCodes, ...blocked.map(() => 'blocked' as const))
    return await pair.deliver(message, signal)
  }
  const run = (task: StartingTask): unknown => {
    const scene: Scene = {
      task,
      sh: async (script, stdio = 'pipe') =>
        way === 'start' ? (await task.start('sh', ['-c', script], { stdio })).child : spawn('sh', ['-c', script]),
      up: async (script) => {
        const child = await scene.sh(script)
        await once(child.stdout!, 'data')
        return child
      },
      stop: () => stop.abort(),
      stopAtEnd: () => {
        void once(task.signal, 'abort').then(nextTurn).then(scene.stop)
        return scene
      },
      endDrain: async () => await clock.advance(drainMs),
    }
    return row.run(scene)
  }
  const onError = ({ message }: Error, taskId?: string): void => {
    if (taskId === 'job') errors.push(message)
  }
  const { stop, ended, started } = startReceiver({
    identity: pair.identity,
    clock,
    run,
    onError,
    drainMs: row.drainMs ?? 0,
  })
  const { directory } = await pair.grant('job').then(async () => await started(0))
  await until('the wipe', () => !existsSync(directory))
  let round = 0
  await until('a report or the stop', async () => {
    // A blocked task is named in the next request, which a new value causes.
    await pair.secrets.put('db', `${(round += 1)}`)
    return told.length > 0 || stop.signal.aborted
  })
  stop.abort()
  await ended
  const [result = 'kept'] = told
  return { result, granted: await pair.granted(), errors }
}

describe.each<Way>(['start', 'a returned child'])('the outcome of a task with %s', (way) => {
  for (const row of ROWS.filter(({ only = way }) => only === way)) {
    const result = way === 'start' ? (row.ofStart ?? row.result) : row.result
    it(`is ${result} if ${row.situation}`, requires('tmpfs', 'namespaces'), async () => {
      const { errors, ...seen } = await play(row, way)
      expect(seen).toEqual({ result, granted: typeof result === 'string' ? ['job'] : [] })
      expect(errors).toHaveLength(row.errors?.length ?? 0)
      for (const pattern of row.errors ?? []) expect(errors).toContainEqual(expect.stringMatching(pattern))
    })
  }
})

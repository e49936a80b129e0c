import { memoryLog } from 'leastwise/raftlog'
import type { SecretReport } from 'leastwise/swarm'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { secretVersions } from '../../../../packages/secrets/src/catalogue/catalogue-queries.ts'
import { manualClock } from '../../../../test/support/manual-clock.ts'
import { parseTemplate } from '../../../packages/contract/src/secrets/templates/parse-template.ts'
import type { OperationContext } from '../../../packages/manager/src/operations/operation-context.ts'
import { listSecretReaders } from '../../../packages/manager/src/operations/reach/explain-secret.ts'
import { createSecretRotationHandlers } from '../../../packages/manager/src/operations/secrets/rotation-operations.ts'
import { createSecretHandlers } from '../../../packages/manager/src/operations/secrets/secret-operations.ts'
import type { ManagerComponents } from '../../../packages/manager/src/ports/components.ts'
import { findSecret } from '../../../packages/manager/src/secrets/find-secret.ts'
import {
  computeSecretRotationProgress,
  listVersionHolders,
} from '../../../packages/manager/src/secrets/secret-holders.ts'
import { buildSecretReportCommands } from '../../../packages/manager/src/secrets/take-reports.ts'
import type { ClusterCommand } from '../../../packages/manager/src/state/cluster-state.ts'
import { secretHasValue } from '../../../packages/manager/src/state/secrets/secret-queries.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'
import {
  createSecretRotationCalls,
  type RotateSecretOptions,
  rotateSecret,
  type SecretRotationCalls,
} from '../../../packages/operator/src/rotate-secret.ts'
import { createSecretWithId, nodeId, runTask } from '../../cluster/support/cluster-support.ts'
import { callerOf } from '../../cluster/support/handler-caller.ts'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)

/** A manager with one secret, and a node whose tasks do what `does` says. */
async function scene(does: { held: boolean; taken: boolean } = { held: true, taken: true }) {
  const stop = new AbortController()
  onTestFinished(() => {
    stop.abort()
  })
  const { signal } = stop
  const store = await openStore(memoryLog())
  await store.commit(() => [createSecretWithId('s1', 'db'), ...runTask('t1', 's1'), ...runTask('t2', 's1', nodeId(2))])
  const eraser = { erase: async () => undefined }
  const context = { store, now: Date.now, eraser } as unknown as Pick<ManagerComponents, 'sleep'> & OperationContext
  const calls = createSecretRotationCalls(
    'db',
    callerOf(createSecretHandlers(context), createSecretRotationHandlers(context)),
  )
  const work = (async () => {
    for await (const { secrets } of store.watch({ signal })) {
      const reports = secretVersions(secrets, 's1').flatMap(({ state, valueVersion: version }) =>
        (['held', 'taken'] as const).flatMap((told): SecretReport[] =>
          state === 'retired' || !does[told] || (told === 'taken' && state !== 'current')
            ? []
            : ['t1', 't2'].map((taskId) => ({ taskId, secretId: 's1', version, state: told, at: 1, reason: '' })),
        ),
      )
      for (const node of [1, 2])
        await store.commit((state) => buildSecretReportCommands(state, nodeId(node), reports, 1))
    }
  })()
  work.catch(() => undefined)
  const clock = manualClock()
  const rotate = async ({
    change = async () => undefined,
    value = () => bytes('new'),
    by = calls,
    ...options
  }: Partial<
    RotateSecretOptions & { change: () => Promise<void>; value: () => Uint8Array; by: SecretRotationCalls }
  > = {}) => {
    const prepare = async () => ({ value: value(), change })
    const news = rotateSecret(by, { prepare, unfinished: null, clock, signal, ...options })
    for (;;) {
      const step = await news.next()
      if (step.done === true) return step.value
    }
  }
  /** Reports for the task t1. */
  const report = async (state: SecretReport['state'], version: number, reason = '') =>
    await store.commit((now) =>
      buildSecretReportCommands(now, nodeId(1), [{ taskId: 't1', secretId: 's1', version, state, at: 1, reason }], 1),
    )
  const states = () => secretVersions(store.state().secrets, 's1').map(({ state }) => state)
  const has = (value: string) => secretHasValue(store.state().secrets, 's1', bytes(value))
  return { store, clock, calls, report, rotate, states, has }
}

describe('secret rotation', () => {
  it('changes the credential at its source once all tasks hold both values, and erases the old value once all tasks use the new value', async () => {
    const { store, rotate, states, has } = await scene()
    let between: readonly unknown[] = []
    await rotate({
      change: async () => {
        between = listVersionHolders(store.state(), 's1').map(({ state, granted, held }) => [state, granted, held])
        expect(has('db')).toBe(true)
        await Promise.resolve()
      },
    })
    const both = ['t1', 't2']
    expect(between).toEqual([
      ['next', both, both],
      ['current', both, both],
    ])
    expect(states()).toEqual(['current', 'retired'])
    expect(has('new')).toBe(true)
    expect(computeSecretRotationProgress(store.state(), 's1')).toBeNull()
    expect(listVersionHolders(store.state(), 's1')[0]).toMatchObject({ valueVersion: 2, taken: both })
  })

  it('ends although new tasks keep arriving, and still waits for each task that was there when a step began', async () => {
    const { calls, rotate } = await scene()
    const waitingFor = (...ids: string[]) => ids.map((taskId) => ({ taskId, nodeId: nodeId(1), hasIt: false }))
    const read: number[] = []
    const follow: SecretRotationCalls['follow'] = async function* (signal) {
      for await (const rotation of calls.follow(signal))
        for (const [at, ids] of [['a', 'b'], ['b', 'c'], ['c', 'd'], ['e']].entries()) {
          read.push(at)
          yield rotation && { ...rotation, waitsFor: waitingFor(...ids) }
        }
    }
    expect(await rotate({ by: { ...calls, follow } })).toEqual({ value: 'new', unconfirmed: [] })
    expect(read).toEqual([0, 1, 2, 0, 1, 2])
  })

  it('if changing the credential at its source fails, the old and new values stay valid and the rotation can be continued or rolled back', async () => {
    const { rotate, states, has } = await scene()
    const failing = async () => await Promise.reject(new Error('no such role'))
    await expect(rotate({ change: failing })).rejects.toThrow('no such role')
    expect([states(), has('db')]).toEqual([['next', 'current'], true])
    await expect(rotate()).rejects.toThrowCode('ROTATION_UNFINISHED')
    await rotate({ unfinished: 'back' })
    expect([states(), has('db')]).toEqual([['retired', 'current'], true])
    await expect(rotate({ unfinished: 'continue' })).rejects.toThrowCode('NOT_FOUND')

    await expect(rotate({ change: failing })).rejects.toThrow('no such role')
    await rotate({ unfinished: 'continue', value: () => bytes('newer') })
    expect([states(), has('newer')]).toEqual([['current', 'retired', 'retired', 'retired'], true])
  })

  it('only one operator at a time can run the rotation of a secret', async () => {
    const { rotate, states, has } = await scene()
    const changed: string[] = []
    const one = (name: string, unfinished: RotateSecretOptions['unfinished'] = null) =>
      rotate({ unfinished, value: () => bytes(name), change: async () => void changed.push(name) })
    const both = await Promise.allSettled([one('a'), one('b')])
    expect(both.map(({ status }) => status).toSorted()).toEqual(['fulfilled', 'rejected'])
    expect(changed).toHaveLength(1)
    expect(has(changed[0] ?? '')).toBe(true)

    await expect(
      rotate({
        change: async () => {
          await Promise.reject(new Error('no'))
        },
      }),
    ).rejects.toThrow('no')
    await Promise.allSettled([one('c', 'continue'), one('d', 'continue')])
    expect(changed).toHaveLength(2)
    expect(has(changed[1] ?? '')).toBe(true)
    expect(states()[0]).toBe('current')
  })

  it('a running rotation fails with ROTATION_STOPPED when another operator rolls back the rotation', async () => {
    const { store, rotate, has } = await scene({ held: true, taken: false })
    const begun = expect(rotate()).rejects.toThrowCode('ROTATION_STOPPED')
    await vi.waitFor(
      () => {
        expect(computeSecretRotationProgress(store.state(), 's1')?.step).toBe('switched')
      },
      { timeout: 20_000 },
    )
    const stop = new AbortController()
    const back = expect(rotate({ unfinished: 'back', signal: stop.signal })).rejects.toThrow('enough')
    await begun
    expect(has('db')).toBe(true)
    stop.abort(new Error('enough'))
    await back
  })

  it('reports the tasks that lack the new value, and does not change the credential at its source until all tasks have that value', async () => {
    const does = { held: false, taken: false }
    const { store, clock, rotate, states } = await scene(does)
    const change = vi.fn(async () => undefined)
    const waiting = expect(rotate({ change })).rejects.toMatchObject({
      code: 'ROTATION_STOPPED',
      message: expect.stringContaining(`t1 on node ${nodeId(1)}, t2 on node ${nodeId(2)}`) as string,
    })
    await vi.waitFor(
      () => {
        expect(computeSecretRotationProgress(store.state(), 's1')?.waitsFor).toHaveLength(2)
      },
      { timeout: 20_000 },
    )
    await clock.advance(61_000)
    await waiting
    expect(change).not.toHaveBeenCalled()

    // They get it, and do not use it: the old value stays.
    does.held = true
    const using = expect(rotate({ change, unfinished: 'continue' })).rejects.toThrowCode('ROTATION_STOPPED')
    await vi.waitFor(
      () => {
        expect(computeSecretRotationProgress(store.state(), 's1')?.step).toBe('switched')
      },
      { timeout: 20_000 },
    )
    await clock.advance(61_000)
    await using
    expect(states()).toEqual(['current', 'retired', 'previous'])
    // Whoever continues now has made sure that they do.
    await rotate({ unfinished: 'continue' })
    expect(states()).toEqual(['current', 'retired', 'retired'])
  })

  it('a rotation can be rolled back after tasks have switched to the new value', async () => {
    const does = { held: true, taken: false }
    const { rotate, states, has } = await scene(does)
    const stop = new AbortController()
    const rotating = expect(rotate({ signal: stop.signal })).rejects.toThrow('enough')
    await vi.waitFor(
      () => {
        expect(states()).toEqual(['current', 'previous'])
      },
      { timeout: 20_000 },
    )
    stop.abort(new Error('enough'))
    await rotating
    does.taken = true
    await rotate({ unfinished: 'back' })
    expect([states(), has('db')]).toEqual([['current', 'retired', 'former'], true])
  })

  it('an interrupted rollback ends with the old value, whether the operator resumes with unfinished: "back" or unfinished: "continue"', async () => {
    const { clock, rotate, states, has } = await scene({ held: true, taken: false })
    const stops = async (unfinished: RotateSecretOptions['unfinished'], words: string) => {
      const over = expect(rotate({ unfinished })).rejects.toThrow(words)
      await clock.advance(61_000)
      await over
    }
    await stops(null, 'have the new value and do not say')
    await stops('back', 'have the former value and do not say')
    await stops('back', 'continue the rotation, which goes back')
    expect([states(), has('db')]).toEqual([['current', 'previous', 'former'], true])
    expect(await rotate({ unfinished: 'continue' })).toEqual({ value: 'former', unconfirmed: ['t1', 't2'] })
    expect(await rotate({ unfinished: 'back' })).toEqual({ value: 'former', unconfirmed: [] })
    expect([states(), has('db')]).toEqual([['current', 'retired', 'former'], true])
  })

  it('a completed rotation cannot be rolled back', async () => {
    const { rotate, has } = await scene()
    expect(await rotate()).toEqual({ value: 'new', unconfirmed: [] })
    await expect(rotate({ unfinished: 'back' })).rejects.toThrowCode('NOT_FOUND')
    expect(has('new')).toBe(true)
  })

  it.each([
    ['offer', null, 'back', 'former'],
    ['offer', null, 'continue', 'new'],
    ['switchTo', null, 'back', 'former'],
    ['switchTo', null, 'continue', 'new'],
    ['offer', 'withdraw', 'back', 'former'],
    ['switchTo', 'backTo', 'back', 'former'],
    ['switchTo', 'backTo', 'continue', 'former'],
    ['switchTo', 'withdraw', 'back', 'former'],
  ] as const)(
    'after crashes at rotation step %s and rollback step %s, resuming with unfinished: "%s" leaves the secret with the %s value',
    async (first, second, unfinished, value) => {
      const { calls, rotate, states, has } = await scene()
      const killedAfter = (name: keyof SecretRotationCalls): SecretRotationCalls => ({
        ...calls,
        [name]: async (...given: never[]) => {
          await (calls[name] as (...all: never[]) => Promise<unknown>)(...given)
          throw new Error('killed')
        },
      })
      await expect(rotate({ by: killedAfter(first) })).rejects.toThrow('killed')
      if (second !== null)
        await expect(rotate({ by: killedAfter(second), unfinished: 'back' })).rejects.toThrow('killed')
      expect(await rotate({ unfinished })).toMatchObject({ value })
      expect(has(value === 'new' ? 'new' : 'db')).toBe(true)
      expect(states().filter((state) => state === 'next' || state === 'previous')).toEqual([])
    },
  )

  it('a rotation does not finish while a node cannot deliver the new value to a task', async () => {
    const { store, clock, calls, report, rotate, states } = await scene({ held: false, taken: false })
    await store.commit(() => [{ part: 'secrets', command: { type: 'release', taskId: 't2' } }])
    await calls.offer(bytes('new'), null)
    await report('held', 2)
    await calls.switchTo(2)
    await report('refused', 2, 'the value does not fit app.ini')
    const over = expect(rotate({ unfinished: 'continue' })).rejects.toThrow(
      `are held back from the new value (the value does not fit app.ini): t1 on node ${nodeId(1)}`,
    )
    await clock.advance(61_000)
    await over
    expect(states()).toEqual(['current', 'previous'])
    await report('held', 2)
    expect(await rotate({ unfinished: 'continue' })).toEqual({ value: 'new', unconfirmed: ['t1'] })
  })

  it('a task that has the old value in an environment variable holds a rotation back, but does not block a rollback', async () => {
    const { store, calls, report, rotate, has } = await scene({ held: false, taken: false })
    const [grant, run] = runTask('t1', 's1') as [ClusterCommand, Extract<ClusterCommand, { part: 'tasks' }>]
    const env = { PASSWORD: await parseTemplate('{{ file }}', 'none') }
    await store.commit(() => [
      { part: 'secrets', command: { type: 'release', taskId: 't2' } },
      { part: 'tasks', command: { type: 'remove', id: 't1' } },
      grant,
      { ...run, command: { ...run.command, env } } as ClusterCommand,
    ])
    await report('taken', 1)
    await calls.offer(bytes('new'), null)
    await report('held', 2)
    await calls.switchTo(2)
    expect(computeSecretRotationProgress(store.state(), 's1')?.waitsFor).toMatchObject([
      { taskId: 't1', inVariable: true },
    ])
    expect(listSecretReaders(store.state(), findSecret(store.state(), 'db'), [], 0)).toMatchObject([
      { id: 't1', why: 'it has the secret as file file, in the variable PASSWORD' },
    ])
    await report('held', await calls.backTo(1))
    expect(await rotate({ unfinished: 'back' })).toEqual({ value: 'former', unconfirmed: [] })
    expect(has('db')).toBe(true)
  })
})

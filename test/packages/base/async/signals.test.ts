import { getEventListeners } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import {
  awaitUnlessAborted,
  iterateUntilAborted,
  joinSignals,
  onAbort,
  raceJobs,
  whenAborted,
} from '../../../../packages/base/src/async/signals.ts'
import { isCollected } from '../../../support/garbage.ts'

const listeners = (signal: AbortSignal): number => getEventListeners(signal, 'abort').length

describe('joined signals', () => {
  it('follow each of theirs, with its reason, until they are disposed', () => {
    for (const nth of [0, 1]) {
      const parts = [new AbortController(), new AbortController()]
      using joined = joinSignals(parts[0]!.signal, undefined, parts[1]!.signal)
      expect(joined.signal.aborted).toBe(false)
      const reason = new Error('enough')
      parts[nth]!.abort(reason)
      expect(joined.signal.reason).toBe(reason)
    }
    const control = new AbortController()
    const left = joinSignals(control.signal)
    left[Symbol.dispose]()
    control.abort()
    expect(left.signal.aborted).toBe(false)
    expect(joinSignals(control.signal).signal.reason).toBe(control.signal.reason)
  })

  it('put one listener on a signal, however many they are, and none when they are gone', () => {
    const control = new AbortController()
    const many = Array.from({ length: 50 }, () => joinSignals(control.signal))
    expect(listeners(control.signal)).toBe(1)
    for (const each of many.slice(1)) each[Symbol.dispose]()
    expect(listeners(control.signal)).toBe(1)
    many[0]![Symbol.dispose]()
    expect(listeners(control.signal)).toBe(0)
    // Disposing twice takes nothing from those that came later.
    using later = joinSignals(control.signal)
    many[0]![Symbol.dispose]()
    expect(listeners(control.signal)).toBe(1)
    control.abort()
    expect(later.signal.aborted).toBe(true)
  })

  it('tell the others also if one leaves while it is told', () => {
    const control = new AbortController()
    const told: string[] = []
    const first = onAbort(control.signal, () => {
      told.push('first')
      first[Symbol.dispose]()
    })
    onAbort(control.signal, () => told.push('second'))
    control.abort()
    expect(told).toEqual(['first', 'second'])
  })
})

describe('waiting with a signal', () => {
  it('a joined signal can be aborted without its parent', () => {
    const { signal } = new AbortController()
    using joined = joinSignals(signal)
    joined.abort('enough')
    expect([joined.signal.reason, signal.aborted]).toEqual(['enough', false])
  })

  it('a joined signal that has aborted leaves no listener on its other parents', () => {
    const [control, { signal }] = [new AbortController(), new AbortController()]
    joinSignals(signal, control.signal)
    control.abort()
    joinSignals(signal, control.signal, signal)
    joinSignals(signal).abort()
    expect(listeners(signal)).toBe(0)
  })

  it('whenAborted resolves at the abort, and at once after it', async () => {
    const control = new AbortController()
    const waiting = whenAborted(control.signal).then(() => 'aborted')
    expect(await Promise.race([waiting, setImmediate('waiting')])).toBe('waiting')
    control.abort()
    expect(await waiting).toBe('aborted')
    await whenAborted(control.signal)
  })

  it("raceJobs aborts the other jobs when one job fails, and throws that job's error", async () => {
    const stopped: string[] = []
    const patient = (name: string) => async (signal: AbortSignal) => {
      await new Promise<void>((resolve) => {
        signal.addEventListener('abort', () => {
          resolve()
        })
      })
      stopped.push(name)
    }
    const failing = async (): Promise<void> => {
      throw new Error('first')
    }
    await expect(raceJobs(new AbortController().signal, [patient('a'), failing, patient('b')])).rejects.toThrow('first')
    expect(stopped).toEqual(['a', 'b'])
  })

  it('iterateUntilAborted and awaitUnlessAborted reject on abort, even if the source ignores the signal', async () => {
    const controller = new AbortController()
    const source: AsyncIterable<number> = {
      [Symbol.asyncIterator]: () => ({ next: async () => await new Promise(() => undefined) }),
    }
    const reading = iterateUntilAborted(source, controller.signal).next()
    const held = awaitUnlessAborted(new Promise(() => undefined), controller.signal)
    const reason = new Error('enough')
    controller.abort(reason)
    await expect(reading).rejects.toBe(reason)
    await expect(held).rejects.toBe(reason)
  })

  it('iterateUntilAborted retains no past values and no abort listeners', async () => {
    async function* source() {
      for (;;) yield await Promise.resolve({ value: new Uint8Array(8) })
    }
    const { signal } = new AbortController()
    const reading = iterateUntilAborted(source(), signal)
    const takeOne = async (): Promise<WeakRef<object>> => new WeakRef((await reading.next()).value!)
    const taken = await takeOne()
    await takeOne()
    expect(await isCollected(taken)).toBe(true)
    expect(getEventListeners(signal, 'abort')).toEqual([])
    await reading.return()
  })
})

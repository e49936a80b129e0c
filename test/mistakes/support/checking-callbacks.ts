// Runs a table of the callbacks with which an application checks a peer, a signature or a token.

import { describe, expect, it, vi } from 'vitest'

export type Callback = (...given: never[]) => unknown

export interface CheckingCallback {
  /** A callback that accepts. It proves that the other callbacks are refused for their results. */
  readonly accepts: Callback
  /** Makes the call with this callback. It refuses by throwing, or by returning `false` or `null`. */
  readonly run: (callback: never) => unknown
  /** Set if the callback looks for a reason to refuse, so that `false` is its answer for an honest peer. */
  readonly isNegated?: true
}

/** None of these callbacks says yes. A promise of `false` also refuses where the callback may be asynchronous. */
const DOUBTFUL_CALLBACKS: Readonly<Record<string, Callback>> = {
  'returns false': () => false,
  'returns an object': () => ({ valid: false }),
  'returns a promise': async () => await Promise.resolve(false),
  'returns a promise of an object': async () => await Promise.resolve({ valid: false }),
  'returns a promise that rejects': async () => await Promise.reject(new Error('refused')),
  throws: () => {
    throw new Error('refused')
  },
}

async function isAccepted({ run }: CheckingCallback, callback: Callback): Promise<boolean> {
  const result = await run(callback as never)
  return result !== false && result !== null
}

export function describeCheckingCallbacks(rows: Readonly<Record<string, CheckingCallback>>): void {
  for (const [name, row] of Object.entries(rows))
    describe(name, () => {
      it('accepts with an honest callback', async () => {
        expect(await isAccepted(row, row.accepts)).toBe(true)
      })

      for (const [what, doubtfulCallback] of Object.entries(DOUBTFUL_CALLBACKS)) {
        if (row.isNegated && what === 'returns false') continue
        it(`refuses if the callback ${what}`, async () => {
          // A mock must not see the result, because it would handle a rejection that the product has to handle.
          const onCall = vi.fn<() => void>()
          const callback = (): unknown => {
            onCall()
            return doubtfulCallback()
          }
          expect(await isAccepted(row, callback).catch(() => false)).toBe(false)
          expect(onCall).toHaveBeenCalled()
        })
      }
    })
}

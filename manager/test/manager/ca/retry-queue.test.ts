import { IdentityError } from 'leastwise/identity'
import { describe, expect, it } from 'vitest'
import {
  createSigningRetryQueue,
  FIRST_SIGNING_RETRY_PAUSE_MS,
  MAX_SIGNING_RETRY_PAUSE_MS,
} from '../../../packages/manager/src/ca/issuing/retry-queue.ts'

const busy = (): IdentityError => new IdentityError('EXTERNAL_CA_UNREACHABLE', 'no answer', { retryable: true })
const wrong = (): IdentityError => new IdentityError('ISSUED_SUBJECT_MISMATCH', 'another subject')

/** Requests of which some are refused, by the error that stands beside their node. */
function setting(refusals: Map<string, Error>) {
  const tried: string[] = []
  const pauses: number[] = []
  const stop = new AbortController()
  const told: string[] = []
  let afterPause = (): void => undefined
  const putOff = createSigningRetryQueue({
    issueNow: async (nodeId) => {
      tried.push(nodeId)
      const refusal = refusals.get(nodeId)
      if (refusal !== undefined) throw refusal
      await Promise.resolve()
    },
    sleep: async (ms) => {
      pauses.push(ms)
      await Promise.resolve()
      afterPause()
    },
    onPutOff: ({ code }) => told.push(code),
  })
  return {
    ...{ putOff, tried, pauses, told, stop },
    onPause: (act: () => void) => {
      afterPause = act
    },
  }
}

describe('the queue of postponed certificate requests', () => {
  it('sends no further requests after one request fails because the signer is unavailable', async () => {
    const { putOff, tried, told } = setting(new Map([['b', busy()]]))
    await putOff.all(['a', 'b', 'c', 'd'])
    expect(tried).toEqual(['a', 'b'])
    expect(told).toEqual(['EXTERNAL_CA_UNREACHABLE'])
    expect(putOff.state()).toEqual({ requests: 3, code: 'EXTERNAL_CA_UNREACHABLE' })
  })

  it('continues with the other requests when one is refused permanently', async () => {
    const { putOff, tried } = setting(new Map([['a', wrong()]]))
    await putOff.all(['a', 'b'])
    expect(tried).toEqual(['a', 'b'])
    expect(putOff.state()).toEqual({ requests: 1, code: 'ISSUED_SUBJECT_MISMATCH' })
  })

  it("rethrows any error other than a signer's refusal", async () => {
    const { putOff } = setting(new Map([['a', new RangeError('the disk is gone')]]))
    await expect(putOff.all(['a'])).rejects.toThrow(RangeError)
    expect(putOff.add('a', new RangeError('the disk is gone'))).toBeNull()
    expect(putOff.state()).toEqual({ requests: 0, code: null })
  })

  it('retries with increasing delays until all requests are signed', async () => {
    const refusals = new Map<string, Error>([['a', busy()]])
    const { putOff, pauses, onPause, stop, tried } = setting(refusals)
    onPause(() => {
      if (pauses.length === 9) refusals.clear()
    })
    putOff.add('a', busy())
    const running = putOff.run(stop.signal)
    await expect.poll(() => putOff.state().requests, { timeout: 20_000 }).toBe(0)
    stop.abort()
    await running
    expect(tried).toHaveLength(9)
    expect(pauses[0]).toBe(FIRST_SIGNING_RETRY_PAUSE_MS)
    expect(
      pauses.every((pause, index) => pause >= (pauses[index - 1] ?? 0) && pause <= MAX_SIGNING_RETRY_PAUSE_MS),
    ).toBe(true)
    expect(pauses.at(-1)).toBe(MAX_SIGNING_RETRY_PAUSE_MS)
    expect(putOff.state()).toEqual({ requests: 0, code: null })
  })
})

import { PassThrough } from 'node:stream'
import { expect, it, onTestFinished, vi } from 'vitest'
import { readStandardInput } from '../../../../packages/cli/src/flags/input/standard-input.ts'

it.each([
  [1_000, 0],
  [60_000, 1],
])('if standard input ends after %i ms, the CLI prints %i notice(s) about waiting for input', async (ms, count) => {
  const pipe = new PassThrough()
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  vi.spyOn(process, 'stdin', 'get').mockReturnValue(pipe as never)
  const written = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  onTestFinished(() => {
    vi.restoreAllMocks()
    vi.useRealTimers()
  })
  const reading = readStandardInput(100)
  await vi.advanceTimersByTimeAsync(ms)
  pipe.end('late')
  expect(Buffer.from(await reading).toString()).toBe('late')
  await vi.advanceTimersByTimeAsync(60_000)
  expect(written.mock.calls.filter(([text]) => String(text).includes('standard input'))).toHaveLength(count)
})

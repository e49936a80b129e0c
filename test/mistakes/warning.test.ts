import { expect, it, onTestFinished, vi } from 'vitest'
import { warnUnchecked } from '../../packages/base/src/arguments/unchecked.ts'

it('LEASTWISE_UNCHECKED goes to the console in a runtime without process', () => {
  const print = vi.spyOn(console, 'warn').mockReturnValue()
  onTestFinished(() => print.mockRestore())
  vi.stubGlobal('process', undefined)
  try {
    warnUnchecked('a check is missing')
  } finally {
    vi.unstubAllGlobals()
  }
  expect(print.mock.calls).toEqual([['LEASTWISE_UNCHECKED: a check is missing']])
})

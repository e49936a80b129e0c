import { createUnlockKey, openManager } from 'leastwise'
import { memoryStore, openCa } from 'leastwise/identity/node'
import { expect, it, onTestFinished, vi } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'

it.each(['directory', 'store'])('a manager warns only when it founds a cluster in the %s of a CA', async (kind) => {
  const warning = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => warning.mockRestore())
  const unlockKey = createUnlockKey()
  const newHome = () => (kind === 'store' ? { store: memoryStore(), unlockKey } : { directory: tempDir(), unlockKey })
  const warningsOfStart = async (home: ReturnType<typeof newHome>): Promise<unknown[]> => {
    warning.mockClear()
    await (await openManager({ ...home, listen: '127.0.0.1:0' })).close()
    return warning.mock.calls.filter(([message]) => String(message).includes('openCa'))
  }
  expect(await warningsOfStart(newHome())).toEqual([])

  const home = newHome()
  await using ca = await openCa(home)
  expect(await warningsOfStart(home)).toEqual([
    [expect.stringContaining('no move'), { code: 'LEASTWISE_SECOND_CLUSTER' }],
  ])
  expect(await warningsOfStart(home)).toEqual([])
  expect(await ca.nodes()).toEqual([])
})

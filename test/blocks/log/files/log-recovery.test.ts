import { describe, expect, it, vi } from 'vitest'
import { createLogRecovery } from '../../../../blocks/log/src/open/log-recovery.ts'
import { openReopenableLog } from '../../../../blocks/log/src/open/reopenable-log.ts'
import { tempDir } from '../../../support/temp-dir.ts'

describe('a log that has failed', () => {
  it('takes a write that arrives while an earlier test of the full disk is ending', async () => {
    let refuse = (): void => undefined
    const testWrite = vi.fn<() => Promise<void>>().mockResolvedValue()
    testWrite.mockReturnValueOnce(new Promise((_, reject) => void (refuse = () => reject(new Error('full')))))
    const disk = { testWrite, reopen: vi.fn() }
    const recovery = createLogRecovery({ log: {} as never, disk, resume: vi.fn(), diskFullError: vi.fn() })
    recovery.fail(new Error('full'))
    const writes = Promise.allSettled([recovery.recover(), recovery.recover(), recovery.recover()])
    refuse()
    expect((await writes).map(({ status }) => status)).toEqual(['rejected', 'fulfilled', 'fulfilled'])
    expect(testWrite).toHaveBeenCalledTimes(2)
  })

  it('is not replaced by an opening that lacks its last entry', async () => {
    const ends = [5, 5, 4]
    const { log, reopen } = await openReopenableLog({
      options: () => ({ directory: tempDir() }) as never,
      openForWriting: () => Promise.resolve({ lastIndex: ends.shift(), close: () => Promise.resolve() } as never),
      mayOpenForReading: false,
    })
    await reopen()
    await expect(reopen()).rejects.toThrowCode('LOG_GAP')
    expect(log.lastIndex).toBe(5)
  })
})

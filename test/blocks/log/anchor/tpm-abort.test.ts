import { ChildProcess } from 'node:child_process'
import { tpmCounter } from 'leastwise/raftlog/node/parts'
import { expect, it, vi } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'

it('an abort signals no process if the program of the TPM could not start', async () => {
  using kill = vi.spyOn(ChildProcess.prototype, 'kill').mockReturnValue(false)
  const stop = new AbortController()
  const reading = tpmCounter({ handle: 0x01000001, programs: tempDir() }).read({ signal: stop.signal })
  stop.abort()
  await expect(reading).rejects.toBe(stop.signal.reason)
  expect(kill).not.toHaveBeenCalled()
})

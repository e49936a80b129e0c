import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'

/** A fresh directory that goes away with the test. */
export function tempDir(): string {
  const dir = mkdtempSync(join(tmpdir(), 'leastwise-test-'))
  onTestFinished(() => {
    try {
      rmSync(dir, { recursive: true, force: true })
    } catch (error) {
      // Windows does not remove a directory with an open file, as a test of a crash leaves it.
      if (process.platform !== 'win32') throw error
    }
  })
  return dir
}

import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { onTestFinished } from 'vitest'

/** Runs a program of `fill-heap.mjs` twice on one state, with a heap of 96 MiB. Returns the counts that it has printed. */
export async function fillSmallHeap(program: string, ...givenArguments: readonly string[]): Promise<readonly number[]> {
  const cwd = mkdtempSync(join(tmpdir(), 'small-heap-'))
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }))
  const run = async (storedCount: number): Promise<number> => {
    const allArguments = ['--max-old-space-size=96', program, ...givenArguments, String(storedCount)]
    const { stdout } = await promisify(execFile)(process.execPath, allArguments, { cwd })
    return Number(stdout)
  }
  const firstCount = await run(0)
  return [firstCount, await run(firstCount)]
}

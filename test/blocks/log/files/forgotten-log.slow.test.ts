import { spawnSync } from 'node:child_process'
import { expect, it } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'

const PROGRAM = `import { setTimeout } from 'node:timers/promises'
  import { openRaftStorage } from 'leastwise/raftlog/node'
  async function saveAndForget() {
    const storage = await openRaftStorage({ directory: process.argv[1] })
    await storage.save({ hardState: { term: 1, vote: null, commit: 0 } })
  }
  await saveAndForget()
  for (let round = 0; round < 5; round += 1) {
    await setTimeout(20)
    gc()
  }
  await setTimeout(20)
  console.log('alive')`

it('a process that keeps no reference to its open log survives the garbage collection', () => {
  // With --throw-deprecation, each version of Node treats a collected file as Node 26 does.
  const flags = ['--expose-gc', '--throw-deprecation', '--input-type=module']
  const { stdout, stderr } = spawnSync(process.execPath, [...flags, '-e', PROGRAM, tempDir()], {
    cwd: import.meta.dirname,
    encoding: 'utf8',
  })
  expect({ stdout, stderr }).toEqual({ stdout: 'alive\n', stderr: '' })
})

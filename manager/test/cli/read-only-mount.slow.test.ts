import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { systemError } from '../../../packages/raftlog/src/node/system-error.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'

const COMMAND = fileURLToPath(new URL('../../packages/cluster/src/leastwise.js', import.meta.url))

/** Runs a command with an empty read-only file system at `directory`. The mount ends with the command. */
const runWithMount = (directory: string, ...command: readonly string[]) =>
  spawnSync(
    'unshare',
    ['--mount', 'sh', '-c', 'mount -t tmpfs -o ro,mode=700 none "$0" && exec "$@"', directory, ...command],
    { encoding: 'utf8' },
  )

it.for([
  ['manager', '', '--listen'],
  ['worker', '/missing', '--join'],
] as const)('a %s names a read-only mount as the cause (needs root)', ([role, below, flag], { skip }) => {
  const directory = tempDir()
  skip(runWithMount(directory, 'true').status !== 0, 'needs the right to mount')
  const data = `${directory}${below}`
  const { stderr } = runWithMount(directory, process.execPath, COMMAND, role, '--data', data, flag, '127.0.0.1:1')
  expect(stderr).toContain(`DATA_DIRECTORY_UNWRITABLE: ${data} is on a read-only file system; mount it writable`)
})

it('a log names a read-only file system as the cause', () => {
  const { code, message } = systemError(Object.assign(new Error('refused'), { code: 'EROFS' }))
  expect([code, message]).toEqual(['DIRECTORY_UNWRITABLE', expect.stringContaining('mount it writable')])
})

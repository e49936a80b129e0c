import { execFileSync, spawn } from 'node:child_process'
import { truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { requires } from '../../../../../test/support/probes.ts'
import { tempDir } from '../../../../../test/support/temp-dir.ts'
import { readLimitedFile } from '../../../../packages/contract/src/system/files/read-file.ts'

it(
  'readLimitedFile reads a file at the limit, and names the limit for a larger file or an endless device',
  requires('POSIX'),
  () => {
    const path = join(tempDir(), 'file')
    writeFileSync(path, 'x'.repeat(10_000))
    expect(readLimitedFile(path, 'the file', 10_000)).toHaveLength(10_000)
    truncateSync(path, 2 ** 33)
    for (const large of [path, '/dev/zero'])
      expect(() => readLimitedFile(large, 'the file', 10_000)).toThrow('the limit is 10000 bytes')
    expect(() => readLimitedFile(tempDir(), 'the file', 10)).toThrow('is a directory')
  },
)

it('readLimitedFile reads a pipe to its end', requires('POSIX'), () => {
  const path = join(tempDir(), 'pipe')
  execFileSync('mkfifo', [path])
  spawn('sh', ['-c', 'seq 5000 > "$0"', path])
  const numbers = Array.from({ length: 5000 }, (_, at) => `${at + 1}\n`).join('')
  expect(Buffer.from(readLimitedFile(path, 'the pipe')).toString()).toBe(numbers)
})

import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { generateUnlockKey } from 'leastwise/raftlog/node'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { useProject } from '../support/store-project.ts'

const HOST = join(import.meta.dirname, '../support/leveldb-host.mjs')
const MOMENTS = ['before the save', 'during the save', 'after the save', 'after the next entry']
const { pathOf } = useProject(['classic-level@3.0.0'])

describe.each([
  ['rotates its DEK', 'DEK'],
  ['rotates its KEK', 'KEK'],
  ['prunes its keys', 'prune'],
])('a host on LevelDB that is killed while its envelope %s', (_, change) => {
  it.each(MOMENTS)('reads each acknowledged entry after a kill %s', (moment) => {
    const place = { directory: tempDir(), library: pathOf('node_modules/classic-level') }
    const run = (options: object) =>
      spawnSync(process.execPath, [HOST, JSON.stringify({ ...place, ...options })], {
        encoding: 'utf8',
        timeout: 60_000,
      })
    const [unlockKey, nextKey] = [generateUnlockKey(), generateUnlockKey()]

    const { signal, stdout, stderr } = run({ unlockKey, nextKey, change, moment })
    expect(signal, stderr).toBe('SIGKILL')
    expect(stdout).toContain('card of entry/0002')
    const disk = readdirSync(place.directory)
      .map((file) => readFileSync(join(place.directory, file), 'latin1'))
      .join('')
    expect(disk).toContain('entry/0002')
    expect(disk).not.toContain('card of')

    for (const key of change === 'KEK' ? [[nextKey, unlockKey], nextKey] : [unlockKey])
      expect(run({ unlockKey: key })).toMatchObject({ status: 0, stdout })
    if (change === 'KEK') expect(run({ unlockKey }).stderr).toContain("code: 'KEYS_WRONG'")
  })
})

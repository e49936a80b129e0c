import { chmodSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { isOpenToOthers } from '../../../../packages/secrets/src/node/isolation/exposed-files.ts'
import { locateRequest, readRequest } from '../../../../packages/secrets/src/node/worker/program-request.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'

it('a readable file in a private directory is not open to other users', () => {
  const path = join(tempDir(), 'file')
  writeFileSync(path, '')
  chmodSync(path, 0o644)
  expect(isOpenToOthers(path)).toBe(false)
})

describe('a hidden file below a private directory, at the level uid', requires('POSIX'), () => {
  function locate(cwd: string, hidden: string, mode = 0o644) {
    const home = tempDir()
    for (const name of ['app', 'app/jobs', 'app/closed', 'app/closed/inner', 'other']) {
      mkdirSync(join(home, name))
      chmodSync(join(home, name), name.endsWith('closed') ? 0o700 : 0o755)
    }
    writeFileSync(join(home, hidden), '')
    chmodSync(join(home, hidden), mode)
    return locateRequest(readRequest('sh', [], { cwd: join(home, cwd), hide: [join(home, hidden)] }), 'uid')
  }

  it.each([
    ['app', 'app/.env'],
    ['app', 'app/jobs/.env'],
    ['app/jobs', 'app/.env'],
  ])('is refused if the program reaches it: from %s to %s', (cwd, hidden) => {
    expect(() => locate(cwd, hidden)).toThrowCode('ISOLATION_UNAVAILABLE')
    expect(locate(cwd, hidden, 0o640).hide).toHaveLength(1)
  })

  it.each([
    ['other', 'app/.env'],
    ['.', 'app/.env'],
    ['.', '.env'],
    ['app', 'app/closed/inner/.env'],
    ['app/closed/inner', 'app/.env'],
  ])('is accepted behind a closed directory: from %s to %s', (cwd, hidden) => {
    expect(locate(cwd, hidden).hide).toHaveLength(1)
  })
})

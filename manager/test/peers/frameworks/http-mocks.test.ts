import { execFile } from 'node:child_process'
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { beforeAll, expect, it } from 'vitest'
import { describePeer } from '../../../../test/peers/support/needs.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from '../../../../test/peers/support/user-project.ts'
import { COMMANDS, environmentIn, RUNTIME_PACKAGES } from '../support/runtime-host.ts'

const MOCKS = ['nock13@npm:nock@13.5.6', 'nock14@npm:nock@14.0.17', 'msw2@npm:msw@2.15.0', 'msw3@npm:msw@3.0.13']

describePeer('a test of a host that refuses unmocked requests', lacksPackage(), () => {
  let cwd = ''
  beforeAll(async () => {
    cwd = mkdtempSync(join(tmpdir(), 'leastwise-test-'))
    await installProject(cwd, [...MOCKS, ...RUNTIME_PACKAGES])
    copyFileSync(join(import.meta.dirname, '../support/under-http-mock.mjs'), join(cwd, 'main.mjs'))
    return () => rmSync(cwd, { recursive: true, force: true })
  }, BUILD_LIMIT_MS)

  it.each([
    ['Node', 'nock13', 'mock'],
    ['Node', 'nock14', 'mock'],
    ['Node', 'msw2', 'SDK'],
    ['Node', 'msw3', 'SDK'],
    ['Bun', 'nock14', 'mock'],
    ['Deno', 'msw2', 'SDK'],
  ] as const)('reaches its own servers under %s with %s, if it imports the %s first', async (runtime, mock, first) => {
    const [command, ...flags] = COMMANDS[runtime]
    const options = { cwd, env: environmentIn(cwd), timeout: BUILD_LIMIT_MS }
    const { stdout, stderr } = await promisify(execFile)(command, [...flags, 'main.mjs', mock, first], options)
    expect(stdout).toBe('the worker has joined\nthe local socket works\n')
    expect(stderr).not.toContain('SWMTKN')
  })
})

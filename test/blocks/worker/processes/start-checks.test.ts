import { spawnSync } from 'node:child_process'
import { SecretsError } from 'leastwise/secrets'
import { type IsolationPlan, probeIsolation, type TmpfsMount } from 'leastwise/secrets/node/parts'
import { expect, it } from 'vitest'
import { withoutInheritedRights } from '../../../../blocks/worker/src/isolation/inheritance.ts'
import { findProgram } from '../../../../blocks/worker/src/isolation/system-programs.ts'
import type { TaskProcess } from '../../../../blocks/worker/src/processes/process-tree.ts'
import { isInBackground } from '../../../../blocks/worker/src/processes/shell-script.ts'
import { failWith, mockFs } from '../../../packages/secrets/node/mock-fs.ts'
import { requires } from '../../../support/probes.ts'

const setpriv = findProgram('setpriv')

it.each<Pick<IsolationPlan, 'args' | 'command' | 'level'>>([
  { level: 'namespace', command: setpriv ?? '', args: ['--pdeathsig', 'KILL', '/bin/echo', 'ran'] },
  { level: 'directory', command: '/bin/echo', args: ['ran'] },
])(
  'a task at the level $level does not start if its worker has died before it asked for the death signal',
  requires('setpriv'),
  (plan) => {
    const { command, args } = withoutInheritedRights({ ...plan, env: {}, cwd: '/', secretsDirectory: '/' })
    expect(spawnSync(command, args, { encoding: 'utf8' }).stdout).toBe('ran\n')
    // The shell takes the place of the process that inherits an orphan.
    const orphan = spawnSync('sh', ['-c', '"$@"; echo $?', 'sh', command, ...args], { encoding: 'utf8' })
    expect(orphan.stdout).toBe('1\n')
  },
)

it.each([
  { command: setpriv ?? '', args: ['--pdeathsig', 'KILL', '--no-new-privs', '/bin/echo', 'ran'] },
  { command: '/opt/own-setpriv', args: ['--pdeathsig', 'KILL', '/bin/echo', 'ran'] },
])("a host's own plan at the level namespace keeps its words: $command $args", requires('setpriv'), (plan) => {
  const launch = withoutInheritedRights({ ...plan, level: 'namespace', env: {}, cwd: '/', secretsDirectory: '/' })
  expect([launch.command, ...launch.args].slice(-1 - plan.args.length)).toEqual([plan.command, ...plan.args])
})

function mockMount(error: Error) {
  const place = async () => await Promise.reject(error)
  return { root: '/missing', place, withdraw: async () => false } as unknown as TmpfsMount
}

it('probeIsolation finds no level if files cannot get an owner, and none without a shell', async () => {
  const mount = mockMount(new SecretsError('OWNER_REFUSED', 'refused'))
  expect((await probeIsolation(mount, { signal: new AbortController().signal })).levels).toEqual(['directory'])
  mockFs('accessSync', /\/sh$/, failWith('ENOENT'))
  const unused = mockMount(new Error('no file is needed'))
  expect((await probeIsolation(unused, { signal: new AbortController().signal })).levels).toEqual(['directory'])
})

it.each([
  ['server & wait', true],
  ['server & sleep 9', false],
  ['other; wait', false],
])('the child of the script %j counts as a background program: %s', (script, expected) => {
  const mock = (words: readonly string[], children: readonly TaskProcess[] = []): TaskProcess => ({
    ...{ pid: 0, words, children, kind: 'program', mayBeStarting: false },
    ...{ handles: () => false, ignores: () => true, keepsBlocked: () => false },
  })
  const child = mock(['server'])
  expect(isInBackground(mock(['sh', '-c', script], [child]), child)).toBe(expected)
})

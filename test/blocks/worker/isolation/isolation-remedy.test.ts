import { execFileSync } from 'node:child_process'
import { describe, expect, it } from 'vitest'
import { describeIsolationRemedy } from '../../../../blocks/worker/src/isolation/isolation-remedy.ts'
import { failWith, mockFs } from '../../../packages/secrets/node/mock-fs.ts'
import { requires } from '../../../support/probes.ts'

const APPARMOR = { '/proc/sys/kernel/apparmor_restrict_unprivileged_userns': '1\n' }
const FILTERED = { '/proc/self/status': 'Name:\tnode\nSeccomp:\t2\nSeccomp_filters:\t1\n' }
const DOCKER = { '/.dockerenv': '', ...FILTERED }
const covering = (path: string) => ({ '/proc/self/mountinfo': `9 8 0:5 / ${path} ro - proc proc rw\n` })

describe('the remedy for a machine that cannot isolate', requires('namespaces'), () => {
  it.each<[string, boolean, Readonly<Record<string, string>>]>([
    ['AppArmor restricts user namespaces', false, APPARMOR],
    ['in Docker: --user 0', false, { ...DOCKER, ...APPARMOR }],
    ['sysctl setting user.max_user_namespaces', false, { '/proc/sys/user/max_user_namespaces': '0\n' }],
    ['sysctl setting kernel.unprivileged_userns_clone', false, { '/proc/sys/kernel/unprivileged_userns_clone': '0\n' }],
    ['allow user namespaces, which AppArmor', false, {}],
    ['remove ProtectKernelTunables', false, covering('/proc/sys')],
    ['ProtectKernelLogs', false, covering('/proc/kmsg')],
    ['remove RestrictNamespaces', false, FILTERED],
    ['remove ProcSubset', false, { '/proc/self/mountinfo': '9 8 0:5 / /proc rw - proc proc rw,subset=pid\n' }],
    ['ProtectHostname; otherwise system calls are filtered', false, { ...FILTERED, ...covering('/proc/sys') }],
    ['or run the worker as root', false, covering('/proc/sys')],
    ['AppArmor restricts user namespaces', false, { ...APPARMOR, ...covering('/proc/sys') }],
    ['in Docker: --cap-add', true, { ...DOCKER, '/proc/self/uid_map': '    0    0 4294967295\n' }],
    ['a rootless container', true, { ...DOCKER, '/proc/self/uid_map': '0 1000 1\n1 100000 65536\n' }],
  ])('says "%s" where the settings show that cause', (remedy, isRoot, files) => {
    mockFs('readFileSync', /^\/proc\//, (_real, path) => files[path] ?? failWith('ENOENT')())
    mockFs('existsSync', /env$/, (_real, path) => path in files)
    expect(describeIsolationRemedy(isRoot)).toContain(remedy)
  })

  it('names a limit that allows user namespaces again', requires('user namespaces', 'mount'), () => {
    const limit = '/proc/sys/user/max_user_namespaces'
    mockFs('readFileSync', /^\/proc\//, (_real, path) => (path === limit ? '0' : failWith('ENOENT')()))
    const [, name, value] = / user\.(\w+)=(\d+)/.exec(describeIsolationRemedy(false))!
    // Each user namespace has its own settings below `user`, so those of the machine stay as they are.
    const probe = 'unshare --user echo allowed || echo refused'
    const script = `echo 0 > ${limit}; ${probe}; echo ${value} > /proc/sys/user/${name}; ${probe}`
    const output = execFileSync('unshare', ['--user', '--map-root-user', 'sh', '-c', script], { stdio: 'pipe' })
    expect(String(output)).toBe('refused\nallowed\n')
  })

  it('names a missing program only for a user that needs it', () => {
    mockFs('accessSync', /\/unshare$/, failWith('ENOENT'))
    expect(describeIsolationRemedy(false)).toContain('unshare is missing, so install util-linux 2.35')
    expect(describeIsolationRemedy(true)).not.toContain('unshare')
  })
})

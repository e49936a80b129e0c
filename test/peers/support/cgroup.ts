// A cgroup for `boot-systemd.sh`.
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync } from 'node:fs'
import { until } from '../../support/until.ts'

/** Returns the directory of this process in the writable hierarchy of cgroup v2, if there is one. */
function findOwnCgroup(): string | undefined {
  const hierarchy = /^\S+ (\S+) cgroup2 rw/m.exec(readFileSync('/proc/self/mounts', 'utf8'))?.[1]
  const own = /^0::(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1]
  return hierarchy === undefined || own === undefined ? undefined : hierarchy + own
}

export const lacksCgroup = (): string | null => (findOwnCgroup() === undefined ? 'no cgroup v2' : null)

export const createCgroup = (): string => mkdtempSync(`${findOwnCgroup()}/leastwise-test-`)

export async function removeCgroup(cgroup: string): Promise<void> {
  await until('the end of systemd', () => readFileSync(`${cgroup}/cgroup.events`, 'utf8').includes('populated 0'))
  execFileSync('find', [cgroup, '-type', 'd', '-delete'])
}

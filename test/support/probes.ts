// What a test can need from the machine. The probes do not ask the product, so a bug there cannot skip its own tests.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readlinkSync, rmSync, statfsSync, symlinkSync } from 'node:fs'
import { networkInterfaces, tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestOptions } from 'vitest'

declare module 'vitest' {
  interface TaskMeta {
    /** What the machine lacks for this test. `tools/test/closing-line.mjs` reports it. */
    missing?: readonly string[]
  }
}

const TMPFS_MAGIC = 0x01021994
const AS_NOBODY = 'setpriv --reuid=65534 --regid=65534 --clear-groups'
const IN_NAMESPACES = '--mount --pid --fork --kill-child --mount-proc mount -t tmpfs probe /tmp'
const IN_USER_NAMESPACE = `unshare --user --map-current-user --keep-caps unshare --map-root-user ${IN_NAMESPACES}`
const FETCH = `const server = http.createServer(() => process.exit(0))
server.listen(0, '127.0.0.1', () => fetch('http://127.0.0.1:' + server.address().port))`

/** Whether a command succeeds, and prints the expected text. */
function runs(line: string, expected = /^/): boolean {
  const [command = '', ...args] = line.split(' ')
  const { status, stdout } = spawnSync(command, args, { cwd: '/', encoding: 'utf8', timeout: 30_000 })
  return status === 0 && expected.test(stdout)
}

function canLink(): boolean {
  const directory = mkdtempSync(join(tmpdir(), 'leastwise-probe-'))
  try {
    symlinkSync(import.meta.filename, join(directory, 'link'))
    readlinkSync(join(directory, 'link'))
    return true
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

/** A probe that throws has failed. */
const PROBES = {
  /** `/proc`, `/dev/full`, abstract sockets, and loopback addresses other than 127.0.0.1. */
  Linux: (): boolean => process.platform === 'linux',
  /** File modes, signals, Unix sockets and `/bin/sh`, which Windows lacks. */
  POSIX: (): boolean => process.platform !== 'win32',
  /** Under Wine, Node's `fetch` cannot connect. */
  fetch: (): boolean =>
    machineHas('POSIX') || spawnSync(process.execPath, ['-e', FETCH], { timeout: 30_000 }).status === 0,
  symlinks: canLink,
  IPv6: (): boolean =>
    Object.values(networkInterfaces()).some((all = []) => all.some(({ address }) => address === '::1')),
  /** Secrets as files. */
  tmpfs: (): boolean => machineHas('Linux') && statfsSync('/dev/shm').type === TMPFS_MAGIC,
  root: (): boolean => process.geteuid?.() === 0,
  /** The right to mount, which root lacks in a default container. */
  mount: (): boolean => machineHas('Linux', 'root') && runs('unshare --mount mount -t tmpfs probe /tmp'),
  /** That of util-linux 2.33 or newer, and not that of BusyBox. */
  setpriv: (): boolean => machineHas('Linux') && runs('setpriv --pdeathsig KILL true'),
  /** This user can start a task at the level `namespace`. */
  namespaces: (): boolean =>
    machineHas('tmpfs', 'setpriv') && runs(machineHas('root') ? `unshare ${IN_NAMESPACES}` : IN_USER_NAMESPACE),
  /** An ordinary user can, too. */
  'user namespaces': (): boolean =>
    machineHas('namespaces') && (!machineHas('root') || runs(`${AS_NOBODY} ${IN_USER_NAMESPACE}`)),
  git: (): boolean => runs('git --version'),
  'git-lfs': (): boolean => runs('git lfs version'),
  /** On macOS, this command is LibreSSL, which has other options and messages. */
  openssl: (): boolean => runs('openssl version', /^OpenSSL [3-9]/),
  'GNU tar': (): boolean => machineHas('POSIX') && runs('tar --version', /GNU tar/),
  bash: (): boolean => machineHas('POSIX') && runs('/bin/bash -c :'),
  perl: (): boolean => runs('perl -e 1'),
  python3: (): boolean => runs('python3 -V'),
}

export type Need = keyof typeof PROBES

const results = new Map<Need, boolean>()

function probe(need: Need): boolean {
  try {
    if (!results.has(need)) results.set(need, PROBES[need]())
  } catch {
    results.set(need, false)
  }
  return results.get(need) === true
}

/** For a test that runs everywhere, and expects something else on a machine without these. */
export const machineHas = (...needs: readonly Need[]): boolean => needs.every(probe)

/**
 * Returns the options of a test or suite that is skipped where the machine lacks something:
 * `it('title', requires('tmpfs', 'git'), () => …)`.
 */
export function requires(...needs: readonly Need[]): Pick<TestOptions, 'meta' | 'skip'> {
  const missing = needs.filter((need) => !probe(need))
  return missing.length === 0 ? {} : { skip: true, meta: { missing } }
}

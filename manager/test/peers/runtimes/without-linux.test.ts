import { spawnSync } from 'node:child_process'
import { chownSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { NOBODY } from '../../cluster/support/cluster-processes.ts'

const ROOT = join(import.meta.dirname, '../../../..')
const PROGRAM = join(import.meta.dirname, '../support', 'programs-without-linux.mjs')

/** What a Mac has not got. Nothing can be made in its place. */
const HIDE = ['/proc', '/dev/shm', '/run'].map((path) => `mount -t tmpfs -o ro hidden ${path}`).join(' && ')

describePeer('a system without /proc and without memory for secrets', needs('nsenter', 'root'), () => {
  it('runs journals, managers and services, and gives programs of tasks their secrets only where the disk was allowed', () => {
    const directory = mkdtempSync(join(tmpdir(), 'lw-'))
    try {
      const { stdout, stderr } = spawnSync(
        'unshare',
        ['--mount', 'sh', '-c', `${HIDE} && exec "$@"`, 'sh', process.execPath, PROGRAM, directory],
        { encoding: 'utf8', env: { ...process.env, TMPDIR: directory } },
      )
      expect(stderr).toBe('')
      expect(JSON.parse(stdout)).toEqual({
        ...{ journal: 5, state: 2, service: 'web' },
        'program on api': expect.stringMatching(/^failed NOT_TMPFS: .*dangerouslyWriteSecretsToDisk/) as string,
        'program on web': 'complete 13',
        'handler on api': 'complete CORRECT HORSE',
        'handler on web': 'complete CORRECT HORSE',
        refused: 'NOT_TMPFS',
        onDisk: { code: 0, signal: null },
      })
      const left = readdirSync(directory, { recursive: true, encoding: 'utf8' }).map((name) => join(directory, name))
      const holdsSecret = (path: string): boolean =>
        statSync(path).isFile() && readFileSync(path).includes('correct horse')
      expect(left.filter((path) => /tasks$|\/run-/.test(path) || holdsSecret(path))).toEqual([])
    } finally {
      rmSync(directory, { recursive: true, force: true })
    }
  })
})

describePeer('a Linux machine without a usable tmpfs', needs('setpriv', 'unshare', 'root'), () => {
  it.each([0, NOBODY])('opens an agent and a node as user %i, and refuses only secrets as files', (uid) => {
    const directory = tempDir()
    chownSync(directory, uid, uid)
    const hide = 'mount -t tmpfs -o ro hidden /dev/shm && mount -t tmpfs -o mode=755 empty /run'
    // The user may be unable to enter a parent directory of the checkout.
    const script = `${hide} && mkdir /run/checkout && mount --bind "$0" /run/checkout && cd / && exec "$@"`
    const asUser = ['setpriv', `--reuid=${uid}`, `--regid=${uid}`, '--clear-groups']
    const program = [process.execPath, '/run/checkout/manager/test/peers/support/programs-without-tmpfs.mjs', directory]
    const { stdout, stderr } = spawnSync('unshare', ['--mount', 'sh', '-c', script, ROOT, ...asUser, ...program], {
      encoding: 'utf8',
    })
    expect(stderr).toBe('')
    expect(JSON.parse(stdout)).toEqual({
      delivery: 'none namespace',
      'function on the agent': 'complete',
      'function on the node': 'complete',
      program: 'complete',
      'program with a secret': expect.stringMatching(/^rejected NOT_TMPFS: .*make \/dev\/shm writable/) as string,
    })
  })
})

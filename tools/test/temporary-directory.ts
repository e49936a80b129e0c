// The temporary directory of the tests. Each configuration of Vitest passes it to them.
import { chmodSync, mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'

const COVERED = /^\/(?:tmp|var\/tmp|dev\/shm)(?:\/|$)/

/** Under root, each program of a task has its own `/tmp`. So a test could not exchange files with it there. */
function moveOutOfTmp(): void {
  // The machines of the tests mount their own `/srv`, `/run` and `/mnt`.
  const directory = mkdtempSync('/var/test-')
  chmodSync(directory, 0o1777)
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }))
  process.env.TMPDIR = directory
}

/**
 * The tests compare paths, and the path of a socket has at most 103 bytes. On macOS, the temporary directory takes half
 * of them, and lies behind a link. On Windows, it can have a short name such as `RUNNER~1`.
 */
export function temporaryDirectory(): Record<string, string> {
  const path = realpathSync.native(tmpdir())
  if (process.platform === 'win32') return { TEMP: path }
  const shortPath = path.length > 24 ? realpathSync('/tmp') : path
  const isRootOnLinux = process.platform === 'linux' && process.geteuid?.() === 0
  if (!isRootOnLinux || !COVERED.test(shortPath)) return { TMPDIR: shortPath }
  moveOutOfTmp()
  return { TMPDIR: tmpdir() }
}

import { spawnSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { tempDir } from './temp-dir.ts'

/** Mounts a small tmpfs. Returns null if this user may not. */
export function mountSmallDisk() {
  const path = join(tempDir(), 'disk')
  mkdirSync(path)
  if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=4m,mode=0700', 'tmpfs', path]).status !== 0) return null
  onTestFinished(() => void spawnSync('umount', ['-l', path]))
  const ballast = join(path, 'ballast')
  return {
    path,
    directory: join(path, 'data'),
    fill: () => expect(() => writeFileSync(ballast, Buffer.alloc(5 << 20))).toThrow('ENOSPC'),
    free: () => rmSync(ballast),
  }
}

import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { tempDir } from './temp-dir.ts'

/** Mounts a small tmpfs. The test must declare `requires('mount')`. */
export function mountSmallDisk() {
  const path = join(tempDir(), 'disk')
  mkdirSync(path)
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=4m,mode=0700', 'tmpfs', path])
  onTestFinished(() => void spawnSync('umount', ['-l', path]))
  const ballast = join(path, 'ballast')
  return {
    path,
    directory: join(path, 'data'),
    fill: () => expect(() => writeFileSync(ballast, Buffer.alloc(5 << 20))).toThrow('ENOSPC'),
    free: () => rmSync(ballast),
  }
}

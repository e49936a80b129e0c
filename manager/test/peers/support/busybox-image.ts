import { execFileSync } from 'node:child_process'
import { chmodSync, copyFileSync, mkdirSync, mkdtempSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { program } from '../../../../test/peers/support/needs.ts'
import type { DockerEngine } from './dockerd.ts'

const COMMANDS = ['sh', 'cat', 'echo', 'httpd', 'mkdir', 'sleep', 'tee', 'wget']

/** Makes an image from the static `busybox` of this machine, with further scripts by their paths. */
export async function importBusybox(
  engine: DockerEngine,
  name: string,
  scripts: Readonly<Record<string, string>> = {},
): Promise<void> {
  const root = mkdtempSync(join(engine.directory, 'image-'))
  chmodSync(root, 0o755)
  mkdirSync(join(root, 'bin'))
  copyFileSync(program('busybox'), join(root, 'bin/busybox'))
  for (const command of COMMANDS) symlinkSync('busybox', join(root, 'bin', command))
  for (const [path, text] of Object.entries(scripts)) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text, { mode: 0o755 })
  }
  execFileSync('tar', ['-cf', `${root}.tar`, '-C', root, '.'])
  const { code, stderr } = await engine.docker(['import', '--change=CMD ["sh"]', `${root}.tar`, name])
  if (code !== 0) throw new Error(`docker import: ${stderr}`)
}

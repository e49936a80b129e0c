import { execFileSync } from 'node:child_process'
import { chmodSync, cpSync, mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { DockerEngine } from './dockerd.ts'

interface ImageContent {
  /** Programs of this machine. The libraries that they need are added. */
  readonly programs: readonly string[]
  /** Further files and directories of this machine. */
  readonly paths?: readonly string[]
  /** A directory whose content is added at the root of the image. */
  readonly overlay?: string
  /** Instructions of a Dockerfile, such as `USER 1000`. */
  readonly changes?: readonly string[]
}

/** Makes an image from files of this machine. */
export async function importImage(engine: DockerEngine, name: string, content: ImageContent): Promise<void> {
  const { programs, paths = [], overlay, changes = [] } = content
  const libraries = execFileSync('ldd', programs, { encoding: 'utf8' }).match(/\/\S+(?= \()/g) ?? []
  // An archive of single files would lack their directories, and the engine would create those for root alone.
  const root = mkdtempSync(join(engine.directory, 'image-'))
  chmodSync(root, 0o755)
  for (const path of new Set([...programs, ...libraries, ...paths]))
    cpSync(realpathSync(path), join(root, path), { recursive: true })
  if (overlay !== undefined) execFileSync('cp', ['-a', `${overlay}/.`, root])
  const archive = join(engine.directory, 'image.tar')
  execFileSync('tar', ['-cf', archive, '-C', root, '.'])
  const { code, stderr } = await engine.docker(['import', ...changes.map((one) => `--change=${one}`), archive, name])
  for (const path of [archive, root]) rmSync(path, { recursive: true })
  if (code !== 0) throw new Error(`docker import: ${stderr}`)
}

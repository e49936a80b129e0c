import { chmodSync, cpSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { tempDir } from './temp-dir.ts'

/** Copies a stored directory into a temporary one, with the private modes that Git does not keep. */
export function copySample(directory: string): string {
  const copy = tempDir()
  cpSync(directory, copy, { recursive: true })
  for (const entry of readdirSync(copy, { recursive: true, withFileTypes: true }))
    chmodSync(join(entry.parentPath, entry.name), entry.isDirectory() ? 0o700 : 0o600)
  return copy
}

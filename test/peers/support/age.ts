import { execFileSync } from 'node:child_process'
import { program } from './needs.ts'

/** Writes a new identity of age to the file, and returns its recipient. */
export function newAgeKey(file: string): string {
  execFileSync(program('age-keygen'), ['-o', file], { stdio: 'ignore' })
  return execFileSync(program('age-keygen'), ['-y', file], { encoding: 'utf8' }).trim()
}

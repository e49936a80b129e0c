import { type SpawnSyncReturns, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import { blocks } from './blocks.ts'

const ROOT = resolve(import.meta.dirname, '../..')
const README = readFileSync(resolve(ROOT, 'README.md'), 'utf8')
const FIRST_PROGRAM = blocks(README).find(({ language }) => language === 'js')!.text

/** Node then believes that it runs on macOS, where no file system is a tmpfs. */
const AS_ON_A_MAC = `import fs from 'node:fs'
  import { syncBuiltinESMExports } from 'node:module'
  const { statfsSync } = fs
  fs.statfsSync = (...given) => Object.assign(statfsSync(...given), { type: 26 })
  syncBuiltinESMExports()
  Object.defineProperty(process, 'platform', { value: 'darwin' })`

function runAsOnAMac(text: string): SpawnSyncReturns<string> {
  const program = text.replaceAll("'leastwise/", "'@leastwise/")
  const preload = `--import=data:text/javascript,${encodeURIComponent(AS_ON_A_MAC)}`
  const options = { cwd: import.meta.dirname, input: program, encoding: 'utf8', timeout: 60_000 } as const
  return spawnSync(process.execPath, [preload, '--input-type=module'], options)
}

describe('the README', () => {
  it('names calls that its import paths export', async () => {
    const { exports } = JSON.parse(readFileSync(resolve(ROOT, 'package.json'), 'utf8')) as { exports: object }
    const rows = [...README.matchAll(/^\|.+\| `leastwise\/([a-z]+)` \| (.+) \| (.+) \|$/gm)]
    expect(rows).toHaveLength(5)
    const cells = rows.flatMap(([, name, pure, block]) => [
      [name, pure],
      [`${name}/node`, block],
    ])
    for (const [path, calls] of cells) {
      expect(Object.keys(exports)).toContain(`./${path}`)
      const exported = Object.keys((await import(/* @vite-ignore */ `@leastwise/${path}`)) as object)
      expect(exported).toEqual(expect.arrayContaining(calls!.replaceAll('`', '').split(', ')))
    }
  })

  it('has a first program of at most 30 lines', () => {
    expect(FIRST_PROGRAM.split('\n').length).toBeLessThanOrEqual(30)
  })

  it('has a first program that fails outside Linux, and then names secrets.read', () => {
    const { status, stdout, stderr } = runAsOnAMac(FIRST_PROGRAM)
    expect([status, stdout]).toEqual([1, ''])
    expect(stderr).toMatch(/^SecretsError.*secrets\.read/m)
  })

  it('has one line with which its first program runs on a Mac', () => {
    const line = blocks(README).find(({ text }) => text.includes('[dangerouslyWriteSecretsToDisk]'))!.text
    const withImport = FIRST_PROGRAM.replace('{ openSecrets,', '{ dangerouslyWriteSecretsToDisk, openSecrets,')
    const { status, stdout, stderr } = runAsOnAMac(withImport.replace(/^.*receiveSecrets\(.*$/m, line))
    expect([status, stdout], stderr).toEqual([0, 'bill has read 4242\nevicted\n'])
    expect(stderr).toContain('LEASTWISE_SECRETS_ON_DISK')
  })
})

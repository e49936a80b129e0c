import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import { freePort } from '../peers/support/free-port.ts'
import { blocks } from './blocks.ts'
import { openPageShell } from './page-shell.ts'
import { runPage } from './run-page.ts'

const ROOT = resolve(import.meta.dirname, '../..')
const README = readFileSync(resolve(ROOT, 'README.md'), 'utf8')
const FIRST_PROGRAM = README.split(/^## /m).find((section) => section.startsWith('A first program'))!

/** Node then believes that it runs on macOS, where no file system is a tmpfs. */
const AS_ON_A_MAC = `import fs from 'node:fs'
  import { syncBuiltinESMExports } from 'node:module'
  const { statfsSync } = fs
  fs.statfsSync = (...given) => Object.assign(statfsSync(...given), { type: 26 })
  syncBuiltinESMExports()
  Object.defineProperty(process, 'platform', { value: 'darwin' })`

/** Runs the section's files and commands on a free port, and returns their output. */
async function runAsOnAMac(section: string): Promise<string> {
  await using shell = openPageShell()
  await shell.run('enter_project "$SCRATCH"; export NODE_OPTIONS=--import=./mac.mjs')
  const preload = ['```js mac.mjs', AS_ON_A_MAC, '```'].join('\n')
  return await runPage(shell, `${preload}\n${section.replaceAll('8443', String(await freePort()))}`)
}

describe('the README', () => {
  it('names calls that its import paths export', async () => {
    const { exports } = JSON.parse(readFileSync(resolve(ROOT, 'package.json'), 'utf8')) as { exports: object }
    const rows = [...README.matchAll(/^\|.+\| `leastwise\/([a-z]+)` \| (.+) \| (.+) \|$/gm)]
    expect(rows).toHaveLength(8)
    const cells = rows.flatMap(([, name, pure, block]) => [
      [name, pure],
      [`${name}/node`, block],
    ])
    for (const [path, calls] of cells) {
      expect(Object.keys(exports)).toContain(`./${path}`)
      const exported = Object.keys((await import(/* @vite-ignore */ `leastwise/${path}`)) as object)
      expect(exported).toEqual(expect.arrayContaining(calls!.replaceAll('`', '').split(', ')))
    }
  })

  it('has a first program whose two files have at most 30 lines each', () => {
    const files = blocks(FIRST_PROGRAM).filter(({ flags }) => flags[0]?.endsWith('.mjs') === true)
    expect(files.map(({ text }) => text.split('\n').length <= 30)).toEqual([true, true])
  })

  it('has a first program that fails outside Linux, and then names secrets.read', async () => {
    const failing = FIRST_PROGRAM.replace(
      'worker.mjs\nbill has read 4242\nevicted',
      'worker.mjs; echo exit $?\n…\nexit 1',
    )
    const output = await runAsOnAMac(failing)
    expect(output).toMatch(/^SecretsError.*secrets\.read/m)
    expect(output).not.toContain('has read 4242')
  })

  it('has a first program that runs on a Mac with the line from the guide on programs', async () => {
    const guide = readFileSync(resolve(ROOT, 'docs/guides/programs.md'), 'utf8')
    const line = blocks(guide).find(({ text }) => text.includes('...onDisk'))!.text
    const changed = FIRST_PROGRAM.replace('{ receiveSecrets }', '{ dangerouslyWriteSecretsToDisk, receiveSecrets }')
      .replace(/^.*receiveSecrets\(.*$/m, line)
      .replace('bill has read 4242\n', '…\n$&')
    expect(await runAsOnAMac(changed)).toContain('LEASTWISE_SECRETS_ON_DISK')
  })
})

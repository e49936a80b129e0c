import { readdirSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import { openPageShell } from '../../../test/docs/page-shell.ts'
import { runPage } from '../../../test/docs/run-page.ts'
import { freePort } from '../../../test/peers/support/free-port.ts'
import { EXECUTED } from './executed.ts'

const read = (page: string): string => readFileSync(resolve(import.meta.dirname, '../../..', page), 'utf8')

/** Runs a page without namespaces, so it needs no root. The port and the host name then differ from the page. */
async function runHere(page: string): Promise<string> {
  await using shell = openPageShell()
  await shell.run('enter_project "$SCRATCH"')
  const address = `127.0.0.1:${await freePort()}`
  await shell.run(`MANAGER_ADDRESS=${address}`)
  return await runPage(shell, page.replaceAll('127.0.0.1:4242', address).replaceAll('  demo  ', '  …  '))
}

const TOURS = [
  { page: 'manager/docs/tutorial.md', shown: ['ready', '\n13\n', 'locked', 'db-password', 'NODE_EVICTED'] },
  { page: 'manager/docs/operations/recovery.md', shown: ['locked', 'unlocked', '  db-password  13 '] },
] as const

describe('the commands of', () => {
  it('all pages that have some are tried', () => {
    expect(TOURS.map(({ page }) => page)).toEqual(EXECUTED['sh'])
  })

  it.each(TOURS)('$page run as they are written, and leave nothing behind', async ({ page, shown }) => {
    const output = await runHere(read(page))
    for (const text of shown) expect(output).toContain(text)
    expect(output).not.toContain('correct horse')
    expect(output).not.toContain('SWMKEY')
    // Workers of other tests come and go, so only the nodes that this page has printed count.
    const left = readdirSync('/dev/shm').filter(
      (name) => name.startsWith('leastwise-') && output.includes(name.slice(-25)),
    )
    expect(left).toEqual([])
  })
})

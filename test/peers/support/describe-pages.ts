import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { expect, it } from 'vitest'
import { stepsOf } from '../../docs/page-steps.ts'
import { runPage } from '../../docs/run-page.ts'
import { describePeer, needs, type Program } from './needs.ts'
import { openPageMachine } from './page-machine.ts'
import { lacksSoftHsm } from './softhsm.ts'

/** Declares a test for each chosen page. `pages` has the programs that each one needs. */
export function describePages(
  pages: Readonly<Record<string, readonly Program[]>>,
  isChosen: (page: string) => boolean,
): void {
  for (const [page, programs] of Object.entries(pages).filter(([page]) => isChosen(page))) {
    const lack =
      needs('root', 'unshare', 'ip', ...programs) ?? (programs.includes('softhsm2-util') ? lacksSoftHsm() : null)
    describePeer(page, lack, () => {
      it('runs as it is written, and prints what it shows', async () => {
        const text = readFileSync(resolve(import.meta.dirname, '../../..', page), 'utf8')
        expect(stepsOf(text).some((step) => 'command' in step || 'code' in step)).toBe(true)
        await using shell = await openPageMachine()
        await runPage(shell, text)
      })
    })
  }
}

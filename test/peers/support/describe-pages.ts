import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { expect, it } from 'vitest'
import { RUN_IN_ORDER } from '../../docs/executed.ts'
import { stepsOf } from '../../docs/page-steps.ts'
import { runPage } from '../../docs/run-page.ts'
import { describePeer, needs } from './needs.ts'
import { openPageMachine } from './page-machine.ts'
import { lacksSoftHsm } from './softhsm.ts'

/** Declares a test for each chosen page of {@link RUN_IN_ORDER}. */
export function describePages(isChosen: (page: string) => boolean): void {
  for (const [page, programs] of Object.entries(RUN_IN_ORDER).filter(([page]) => isChosen(page))) {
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

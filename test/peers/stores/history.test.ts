// The history checker. docs/contributing/tests.md describes it and its variables.
import { expect, it } from 'vitest'
import { checkHistory } from '../../history/check-history.ts'
import { DATABASES } from '../../history/databases.ts'
import { describePeer } from '../support/needs.ts'

const { HISTORY_STORES = 'sqlite', HISTORY_SEED = '1', HISTORY_CALLS = '500' } = process.env
const [seed, calls] = [Number(HISTORY_SEED), Number(HISTORY_CALLS)]
const [kinds, timeout] = [Object.keys(DATABASES), 300_000 + 100 * calls]

for (const kind of HISTORY_STORES === 'all' ? kinds : HISTORY_STORES.split(',')) {
  if (!kinds.includes(kind)) throw new Error(`HISTORY_STORES has "${kind}"; give all, or some of ${kinds.join()}`)
  const [lack, start] = DATABASES[kind]!

  describePeer(`the history of the blocks on ${kind}`, lack, () => {
    if (kind === 'sqlite')
      it('shows a planted bug, with which reads come from a cache', { timeout }, async () => {
        const { violations } = await checkHistory(await start(), { seed, calls: 400, hasPlantedBug: true })
        expect(violations).toContainEqual(expect.stringContaining('not linearizable'))
      })

    it(`is linearizable under faults, with seed ${seed}`, { timeout }, async () => {
      const { violations, keys, undecided, summary } = await checkHistory(await start(), { seed, calls })
      console.log(`history: ${kind}, seed ${seed}: ${summary}`)
      expect(violations).toEqual([])
      expect(undecided).toBeLessThan(keys / 20)
    })
  })
}

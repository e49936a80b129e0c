import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createManualClock } from 'leastwise/identity/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { testStore } from '../../../support/test-store.ts'

it('opens the tokens that release 0.8 has stored in parts', async () => {
  const { now, count, trustBundle, records } = JSON.parse(
    readFileSync(join(import.meta.dirname, '../../../vectors/tokens/tokens-in-parts.json'), 'utf8'),
  ) as { now: number; count: number; trustBundle: string; records: [number, string][] }
  const { store, rows } = testStore()
  rows.set(
    'tokens',
    records.map(([index, text]) => ({ index, record: Buffer.from(text, 'base64') })),
  )
  const unlockKey = `SWMKEY-1-${'A'.repeat(43)}`
  await using tokens = await openJoinTokens({ store, unlockKey, trustBundle, clock: createManualClock({ now }) })
  expect(tokens.list()).toHaveLength(count)
})

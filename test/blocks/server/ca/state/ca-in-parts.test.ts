import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createManualClock } from 'leastwise/identity/node'
import { expect, it } from 'vitest'
import { testStore } from '../../../../support/test-store.ts'
import { memoryCa, newCsr } from '../../../machine/support.ts'

it('opens the CA that release 0.8 has stored in parts, with a claim among its records', async () => {
  const sample = JSON.parse(
    readFileSync(join(import.meta.dirname, '../../../../vectors/identity/ca-in-parts.json'), 'utf8'),
  ) as {
    readonly now: number
    readonly clusterId: string
    readonly records: readonly [number, string][]
  }
  const { store, rows } = testStore()
  rows.set(
    'ca',
    sample.records.map(([index, text]) => ({ index, record: Buffer.from(text, 'base64') })),
  )
  const options = { store, unlockKey: `SWMKEY-1-${'A'.repeat(43)}`, clock: createManualClock({ now: sample.now }) }
  const ca = await memoryCa(options)
  const idOf = (at: number): string => String(at).padStart(25, 'n')
  expect([ca.clusterId, (await ca.nodes()).length]).toEqual([sample.clusterId, 33])
  await expect(ca.sign(await newCsr(), { nodeId: idOf(0), role: 'worker' })).rejects.toThrowCode('NODE_EVICTED')
  await ca.evict(idOf(1))
  expect(await (await memoryCa(options)).nodes()).toHaveLength(32)
})

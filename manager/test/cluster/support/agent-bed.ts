import type { NewToken } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { onTestFinished } from 'vitest'
import { leasingSource } from '../../support/leasing-source.ts'
import { storingSource } from './source-bench.ts'

/** A manager on a testbed, with the paths `kept:key` and `leased:app` in its sources. */
export async function openAgentBed() {
  const bed = createTestbed()
  onTestFinished(bed.close)
  const leased = leasingSource(bed.now)
  leased.values.set('app', 'app-%')
  const sources = { kept: storingSource({ key: 'heron' }), leased }
  const openManager = async () => await bed.openManager({ directory: 'manager', listen: '127.0.0.1:4242', sources })
  const manager = await openManager()
  const join = async (directory: string, terms: Omit<NewToken, 'role'> = {}) => {
    const { token } = await manager.tokens.create({ role: 'worker', ...terms })
    const agent = await bed.openAgent({ directory, managers: [manager.address], token })
    await bed.advance(1000)
    return agent
  }
  return { bed, manager, openManager, join }
}

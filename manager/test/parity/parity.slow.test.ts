// The blocks and the manager implement the same rules. Each scenario runs on both, and the manual has the only
// list of the intended differences.
import { describe, expect, it } from 'vitest'
import { readText } from '../../../test/architecture/repository.ts'
import { collectWarnings } from '../../../test/support/warnings.ts'
import { openBlocksSide } from './blocks-side.ts'
import { openManagerSide } from './manager-side.ts'
import { admission, renewal, returnAfterExpiry, rootRotation } from './membership-scenarios.ts'
import { events, temporaryNodes } from './operation-scenarios.ts'
import { delivery, evictionLists, storage } from './state-scenarios.ts'
import type { Scenario } from './steps.ts'

const PAGE = 'manager/docs/README.md'
const RULES = {
  admission,
  renewal,
  'return after expiry': returnAfterExpiry,
  'root rotation': rootRotation,
  'eviction lists': evictionLists,
  delivery,
  storage,
  events,
  'temporary nodes': temporaryNodes,
}

/** The rows of the page's table, without its head, its links and its code marks. */
const differences = readText(PAGE)
  .split(/^#+ /m)
  .find((section) => section.startsWith('Differences from the blocks'))!
  .replaceAll(/\[([^\]]*)\]\([^)]*\)/g, '$1')
  .replaceAll('`', '')
  .split('\n')
  .filter((line) => line.startsWith('|'))
  .slice(2)
  .map((line) => {
    const [, situation, blocks, manager] = line.split('|').map((cell) => cell.trim())
    return { situation, blocks, manager }
  })

async function observe(scenario: Scenario, openSide: typeof openBlocksSide): Promise<string> {
  await using side = await openSide(scenario)
  return await scenario.run(side)
}

describe.each(Object.entries(RULES))('the blocks and the manager, on %s', (_rule, scenarios) => {
  it.each(scenarios.map((scenario) => [scenario.situation, scenario] as const))('%s', async (situation, scenario) => {
    collectWarnings()
    const blocks = await observe(scenario, openBlocksSide)
    const manager = await observe(scenario, openManagerSide)
    const listed = differences.find((row) => row.situation === situation)
    const same = { situation, blocks: scenario.outcome, manager: scenario.outcome }
    expect({ situation, blocks, manager }, `only ${PAGE} allows a difference`).toEqual(listed ?? same)
  })
})

it('the manual lists exactly the scenarios in which the blocks and the manager differ', () => {
  const differing = Object.values(RULES)
    .flat()
    .filter(({ outcome }) => outcome === undefined)
  expect(differences.map(({ situation }) => situation)).toEqual(differing.map(({ situation }) => situation))
  expect(differences.filter(({ blocks, manager }) => blocks === manager)).toEqual([])
})

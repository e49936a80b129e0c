import { expect, it } from 'vitest'
import { ownsTask } from '../../../../packages/manager/src/state/rights/zone-contents.ts'
import { NODES, twoZones } from './two-zones.ts'

it("a task on a zone's worker does not belong to that zone if its service belongs to another one", () => {
  const owns = (service: string) =>
    ownsTask({ state: twoZones, zone: 'own' }, { nodeId: NODES.own, secrets: [], service })
  expect([owns('own'), owns('other')]).toEqual([true, false])
})

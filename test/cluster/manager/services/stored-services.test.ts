import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import {
  buildServiceDefinitionCommands,
  buildServiceRemovalCommands,
  parseServiceRequest,
  requireService,
} from '../../../../packages/cluster/src/manager/services/define-service.ts'
import {
  decideCluster,
  emptyCluster,
  evolveCluster,
} from '../../../../packages/cluster/src/manager/state/cluster-decider.ts'
import {
  listServiceCopies,
  listServicesUsingSecret,
} from '../../../../packages/cluster/src/manager/state/parts/service-list.ts'
import { listTasks } from '../../../../packages/cluster/src/manager/state/parts/task-list.ts'
import { applyEntry, decodeClusterSnapshot } from '../../../../packages/cluster/src/manager/state/validate-events.ts'

const file = new URL('../../../vectors/cluster/services.json', import.meta.url)
const stored = JSON.parse(readFileSync(file, 'utf8')) as { entries: readonly string[]; snapshot: string }
const replay = (entries: readonly string[]) =>
  entries.reduce((state, entry) => applyEntry(state, Buffer.from(entry)).state, emptyCluster)

describe('stored services', () => {
  it('a service that release 0.3 stored can be read from the state log and from a snapshot, and can be removed completely', async () => {
    const same = await parseServiceRequest({ name: 'shop', replicas: 2, zone: 'api', command: ['shop', '2'] })
    for (const state of [replay(stored.entries), decodeClusterSnapshot(Buffer.from(stored.snapshot))]) {
      const shop = requireService(state, 'shop')
      expect(state.services.byName.size).toBe(1)
      expect(shop).toMatchObject({
        current: { number: 2 },
        former: [{ number: 1, work: { command: ['shop', '1'] } }],
        update: { state: 'stopped', reason: 'exit code 1' },
      })
      expect(listServiceCopies(shop)).toMatchObject([
        { revision: 2, taskId: null, endedTaskIds: ['t1', 't4'], failedOn: ['n1'] },
        { revision: 1, taskId: 't2' },
      ])
      expect(listTasks(state.tasks).find(({ id }) => id === 't2')).toMatchObject({ slot: 2, isUnwanted: true })
      expect(listServicesUsingSecret(state.services, 's1')).toEqual(['shop'])
      expect(buildServiceDefinitionCommands(state, same, 0)).toEqual([])
      const { storedBytes, services } = decideCluster(state, buildServiceRemovalCommands(state, 'shop', 0)).reduce(
        evolveCluster,
        state,
      )
      expect([storedBytes, services.bySecret.size]).toEqual([replay(stored.entries.slice(0, 1)).storedBytes, 0])
    }
  })

  it('creating a service is refused while a manager of release 0.2 is in the cluster', async () => {
    const event = { type: 'manager-announced', nodeId: 'old', address: 'old:4242', reads: 2 } as const
    const mixed = evolveCluster(emptyCluster, { part: 'managers', event })
    const commands = buildServiceDefinitionCommands(
      mixed,
      await parseServiceRequest({ name: 'shop', command: ['shop'] }),
      0,
    )
    expect(() => decideCluster(mixed, commands)).toThrowCode('MANAGER_TOO_OLD')
  })
})

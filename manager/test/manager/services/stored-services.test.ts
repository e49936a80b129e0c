import { readFileSync } from 'node:fs'
import { parseAbilities } from '@leastwise/contract'
import { describe, expect, it } from 'vitest'
import {
  buildServiceDefinitionCommands,
  buildServiceRemovalCommands,
  parseServiceRequest,
  requireService,
} from '../../../packages/manager/src/services/define-service.ts'
import { buildResolveImageCommands } from '../../../packages/manager/src/services/preparations.ts'
import { findActiveFallback } from '../../../packages/manager/src/services/service-versions.ts'
import { buildUseVolumeCommands, isVolumeLost } from '../../../packages/manager/src/services/volume-details.ts'
import {
  decideCluster,
  emptyCluster,
  evolveCluster,
  snapshotEventsOf,
} from '../../../packages/manager/src/state/cluster-decider.ts'
import { applyEntry, decodeClusterSnapshot } from '../../../packages/manager/src/state/events/validate-events.ts'
import {
  listServiceCopies,
  listServicesUsingSecret,
} from '../../../packages/manager/src/state/parts/tasks/service-list.ts'
import { listTasks } from '../../../packages/manager/src/state/parts/tasks/task-list.ts'
import { findVolumeDetails, listVolumeNodeIds } from '../../../packages/manager/src/state/parts/tasks/volumes.ts'

const file = new URL('../../vectors/cluster/services.json', import.meta.url)
const stored = JSON.parse(readFileSync(file, 'utf8')) as { entries: readonly string[]; snapshot: string }
const versions = JSON.parse(readFileSync(new URL('service-versions.json', file), 'utf8')) as typeof stored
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

  it('the versions, the preparation and the volumes that release 0.4 stored can be read, and a removal leaves only the volumes', () => {
    for (const state of [replay(versions.entries), decodeClusterSnapshot(Buffer.from(versions.snapshot))]) {
      const db = requireService(state, 'db')
      expect(db).toMatchObject({
        current: { number: 3, work: { image: 'db:3' } },
        fallback: { request: { image: 'db:2' }, revision: { number: 2, resolvedImage: { nodeId: 'n1' } } },
        previous: { request: { image: 'db:1' } },
        former: [{ number: 2 }],
      })
      expect(listServiceCopies(db)).toMatchObject([{ taskId: 't1', preparations: [{ taskId: 't2', revision: 3 }] }])
      expect(listTasks(state.tasks)).toMatchObject([
        { imageDigest: `sha256:${'2'.repeat(64)}`, runningAt: 6 },
        { isPreparation: true },
      ])
      const after = decideCluster(state, buildServiceRemovalCommands(state, 'db', 0)).reduce(evolveCluster, state)
      expect([listTasks(after.tasks), listVolumeNodeIds(after.volumes, 'db'), after.storedBytes]).toEqual([
        [],
        ['n1'],
        256,
      ])
    }
  })

  it('the details of a volume that release 0.5 stored can be read, and stay in a snapshot', () => {
    const { entries } = JSON.parse(readFileSync(new URL('volume-details.json', file), 'utf8')) as typeof stored
    const state = replay([...versions.entries, ...entries])
    const { volumes } = [...snapshotEventsOf(state)].reduce(evolveCluster, emptyCluster)
    expect(findVolumeDetails(volumes, 'db', 'n1')).toEqual({ slot: 2, ids: ['0123456789ab'], isSpare: true })
  })

  it('the facts of a copy, and the mark of a newer copy, that release 0.5 stored stay in a snapshot', () => {
    const { entries } = JSON.parse(readFileSync(new URL('copy-facts.json', file), 'utf8')) as typeof stored
    const state = [...snapshotEventsOf(replay([...versions.entries, ...entries]))].reduce(evolveCluster, emptyCluster)
    expect(listTasks(state.tasks).at(-1)?.copyFacts).toEqual({
      volumeIds: ['0123456789ab'],
      fallback: 2,
      mustPull: true,
    })
    expect(listServiceCopies(requireService(state, 'db'))).toMatchObject([{ isNewerThanBackup: true }])
  })

  it('the checks after a restore that release 0.5 stored can be read, and stay in a snapshot', () => {
    const { entries } = JSON.parse(readFileSync(new URL('restore-checks.json', file), 'utf8')) as typeof stored
    const { restoreChecks } = [...snapshotEventsOf(replay(entries))].reduce(evolveCluster, emptyCluster)
    expect(restoreChecks.size).toBe(2)
  })

  it('a volume of release 0.4 is adopted if it exists, and gets details', () => {
    const state = replay(versions.entries)
    const reporting = (words: string) => ({
      get: () => 'ready' as const,
      abilitiesOf: () => parseAbilities(`worker engine-up volumes=db ${words}`),
    })
    const [existing, missing] = [reporting('volumeIds=db:0123456789ab'), reporting('volumeIds=db:')]
    const lost = [existing, missing, reporting('')].map((presence) => isVolumeLost(state, presence, 'db', 'n1'))
    expect(lost).toEqual([false, true, false])
    const commands = buildUseVolumeCommands(state, existing, 'db', { nodeId: 'n1', slot: 1 })
    expect(commands).toMatchObject([{ command: { details: { slot: 1, ids: ['0123456789ab'] } } }])
  })

  it('a stopped update that release 0.4 stored returns to the former version, and stores a digest', () => {
    const stop = { type: 'update-set', name: 'db', update: { state: 'stopped' } } as const
    const stopped = evolveCluster(replay(versions.entries), { part: 'services', event: stop })
    const db = requireService(stopped, 'db')
    expect(findActiveFallback(db)?.revision.number).toBe(2)
    expect(buildResolveImageCommands(stopped, db)).toHaveLength(1)
  })

  it('a paused update and the former digest that release 0.6 stored stay in a snapshot', () => {
    const { entries } = JSON.parse(readFileSync(new URL('paused-update.json', file), 'utf8')) as typeof stored
    const events = [...snapshotEventsOf(replay([...versions.entries, ...entries]))]
    const state = events.reduce(evolveCluster, emptyCluster)
    const db = requireService(state, 'db')
    expect(db).toMatchObject({
      pauseOnFailure: true,
      current: { isRestart: true },
      fallback: { revision: { number: 2 } },
    })
    expect(findActiveFallback(db)).toBeNull()
    expect(listTasks(state.tasks).at(-1)?.copyFacts?.formerDigest).toBe(`sha256:${'2'.repeat(64)}`)
  })
})

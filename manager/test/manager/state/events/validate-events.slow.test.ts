import { memoryLog } from 'leastwise/raftlog'
import { listSecrets } from 'leastwise/secrets'
import { beforeAll, describe, expect, it } from 'vitest'
import { authorityEvents } from '../../../../../blocks/membership/src/rotation/authority-state.ts'
import { trustBundleOf } from '../../../../../blocks/membership/src/rotation/bundles.ts'
import { rootIdOf } from '../../../../../packages/identity/src/certificate/root-id.ts'
import {
  crossed,
  founded,
  foundedOn,
  type TestRoot,
  testRoot,
} from '../../../../../test/blocks/membership/support/rotation-support.ts'
import { snapshotEventsOf } from '../../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterEvent } from '../../../../packages/manager/src/state/cluster-state.ts'
import { encodePlainData } from '../../../../packages/manager/src/state/log/plain-data.ts'
import { type ClusterStore, openStore } from '../../../../packages/manager/src/state/store.ts'
import {
  openSharedStore,
  type SharedStoreOptions,
} from '../../../../packages/manager/src/stores/shared/shared-store.ts'
import { createSecret } from '../../../cluster/support/cluster-support.ts'
import { testCluster } from '../../../raftlog-etcd/etcd-support.ts'

const now = Date.UTC(2026, 10, 21, 12)
let ours: TestRoot
let next: TestRoot
let his: TestRoot
beforeAll(async () => {
  ours = await testRoot('swarm-ca', now)
  next = await testRoot('swarm-ca-2', now)
  his = await testRoot('swarm-ca-3', now)
})

const authority = (root: TestRoot): readonly ClusterEvent[] =>
  authorityEvents(foundedOn(root, now)).map((event) => ({ part: 'authority', event }))
const changeTo = ({ certificate, privateKey }: TestRoot, crossSigned: string): ClusterEvent => ({
  part: 'authority',
  event: {
    type: 'rotation-started',
    root: { certificate: certificate.pem, privateKey },
    rootId: rootIdOf(certificate),
    crossSigned,
    at: now,
  },
})
const bundle = (store: ClusterStore): string => trustBundleOf(founded(store.state().authority))

const open = async (
  log: Parameters<typeof openSharedStore>[0],
  options: Partial<SharedStoreOptions> = {},
): Promise<ClusterStore> =>
  await openSharedStore(log, { signal: new AbortController().signal, fail: () => undefined, ...options })

describe('an attacker who can write to the state log', () => {
  it('managers ignore a new root that the current root has not signed, and keep running', async () => {
    const twin = await crossed(next, ours, now)
    const strange: readonly ClusterEvent[] = [
      changeTo(his, his.certificate.pem),
      ...authority(his),
      { part: 'authority', event: { type: 'rotation-restored', aims: 7, bridges: [], rotation: null } },
    ]
    const log = await testCluster().create()
    const store = await open(log)
    const file = memoryLog()
    for (const events of [authority(ours), strange]) {
      await log.append([encodePlainData(events)])
      await file.append([encodePlainData(events)])
    }
    await store.commit(() => [createSecret('after')])
    expect([bundle(store), bundle(await openStore(file))]).toEqual([ours.certificate.pem, ours.certificate.pem])
    expect(founded(store.state().authority).aims).toBe(0)
    expect(listSecrets(store.state().secrets).map(({ name }) => name)).toEqual(['after'])

    await log.append([encodePlainData([changeTo(next, twin.pem)])])
    await store.upToDate()
    expect(bundle(store)).toBe(ours.certificate.pem + next.certificate.pem)
  })

  it("managers do not accept the cluster's imported intermediate as a new root", async () => {
    const twin = (await crossed(next, ours, now)).pem
    const log = await testCluster().create()
    const brought = authority(ours).map((event) =>
      event.part === 'authority' && event.event.type === 'authority-founded'
        ? { ...event, event: { ...event.event, intermediates: [twin] } }
        : event,
    )
    await log.append([encodePlainData(brought)])
    await log.append([encodePlainData([changeTo(next, twin)])])
    const store = await open(log)
    expect(bundle(store)).toBe(ours.certificate.pem)
  })

  it('a manager refuses a snapshot with an untrusted root, both at startup and while catching up with the state log', async () => {
    const cluster = testCluster()
    const log = await cluster.create()
    await log.append([encodePlainData(authority(ours))])
    const store = await open(log)
    const trustBundle = bundle(store)
    await open(log, { trustBundle })
    await expect(open(log, { trustBundle: his.certificate.pem })).rejects.toThrowCode('ROOT_NOT_VOUCHED')

    const state = { ...store.state(), authority: foundedOn(his, now) }
    await log.append([encodePlainData([])])
    await log.saveSnapshot({ index: 2n, term: 1n, data: encodePlainData([...snapshotEventsOf(state)]) })
    await log.compact(2n)
    await expect(open(log, { trustBundle })).rejects.toThrowCode('ROOT_NOT_VOUCHED')
    // One that was following and fell behind is given the snapshot in the place of entries.
    const [first, data] = [encodePlainData(authority(ours)), encodePlainData([...snapshotEventsOf(state)])]
    const lagging = Object.create(log, {
      follow: {
        value: async function* () {
          yield await Promise.resolve({ kind: 'entries', entries: [{ index: 1n, term: 1n, data: first }] })
          yield { kind: 'snapshot', snapshot: { index: 2n, term: 1n, data } }
        },
      },
    }) as typeof log
    await expect(open(lagging)).rejects.toThrowCode('ROOT_NOT_VOUCHED')
    const made = encodePlainData([...authority(ours), changeTo(his, his.certificate.pem)])
    await log.saveSnapshot({ index: 2n, term: 1n, data: made })
    await expect(open(log, { trustBundle })).rejects.toThrowCode('ROOT_NOT_VOUCHED')
  })
})

import { randomBytes } from 'node:crypto'
import { openCa } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { etcdStore, moveBlocks } from 'leastwise/stores'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { closedAtEnd, newCsr, newGrant } from '../../blocks/machine/support.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { type EtcdCluster, LACK_FOR_ETCD, startEtcd } from '../support/etcd-cluster.ts'
import { describePeer } from '../support/needs.ts'

const unlockKey = generateUnlockKey()
const timeout = 600_000

describePeer("the blocks under etcd's default limits", LACK_FOR_ETCD, () => {
  let etcd: EtcdCluster
  beforeAll(async () => {
    etcd = await startEtcd()
  })
  afterAll(async () => await etcd[Symbol.asyncDispose]())

  const inEtcd = (prefix: string) => ({ store: etcdStore(etcd.connect(), { prefix }) })
  async function open(place: ReturnType<typeof inEtcd> | { directory: string }) {
    const ca = closedAtEnd(await openCa({ ...place, unlockKey }))
    const secrets = closedAtEnd(await openSecrets({ ...place, unlockKey, ca }))
    const count = async () => [(await ca.nodes()).length, (await secrets.list()).length]
    return { ca, secrets, count, close: async () => await secrets.close().then(ca.close) }
  }
  function status() {
    const [{ Status }] = JSON.parse(etcd.etcdctl('endpoint', 'status', '-w=json')) as [
      { Status: { dbSize: number; header: { revision: number } } },
    ]
    return { fileBytes: Status.dbSize, revision: Status.header.revision }
  }

  it('do not grow over 1,000 removals, and leave no earlier revision', { timeout }, async () => {
    const { secrets } = await open(inEtcd('/removals/'))
    await secrets.put('kept', randomBytes(20_000))
    async function fileBytesAfter(removals: number): Promise<number> {
      for (let left = removals; left > 0; left -= 1) {
        await secrets.put('removed', randomBytes(1000))
        await secrets.remove('removed')
      }
      return status().fileBytes
    }
    const early = await fileBytesAfter(100)
    const { revision } = status()
    const late = await fileBytesAfter(900)
    console.log(`etcd: ${early} bytes after 100 removals, and ${late} after 1,000`)
    // Without compaction, the 900 snapshots would add over 20 MB.
    expect(late - early).toBeLessThan(2_000_000)
    expect(() => etcd.etcdctl('get', '--prefix', '/removals/', `--rev=${revision}`)).toThrow('has been compacted')
  })

  it('hold 10,000 nodes and 50 MB of secrets, also after a move out and back', { timeout }, async () => {
    const first = await open(inEtcd('/large/'))
    for (let batch = 0; batch < 100; batch += 1) {
      await Promise.all(Array.from({ length: 100 }, async () => await first.ca.sign(await newCsr(), newGrant())))
      await first.secrets.put(`secret-${batch}`, randomBytes(500_000))
    }
    await first.secrets.remove('secret-0')
    await first.ca.lock({ unlockKey })
    await first.close()

    const directory = tempDir()
    const blocks = ['ca', 'secrets'] as const
    await moveBlocks({ from: inEtcd('/large/'), to: { directory }, unlockKey, blocks })
    await moveBlocks({ from: { directory }, to: inEtcd('/moved/'), unlockKey, blocks })
    const second = await open(inEtcd('/moved/'))
    await second.ca.sign(await newCsr(), newGrant())
    expect(await second.count()).toEqual([10_001, 99])
  })
})

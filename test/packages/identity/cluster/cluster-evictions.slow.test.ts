import 'reflect-metadata'
import { X509Crl } from '@peculiar/x509'
import * as id from 'leastwise/identity'
import { describe, expect, it } from 'vitest'
import { encodeEviction } from '../../../../packages/identity/src/eviction/eviction-codec.ts'
import { encodeListRoots } from '../../../../packages/identity/src/eviction/lists/list-roots.ts'
import { signList } from '../../../../packages/identity/src/eviction/lists/signed-list.ts'
import { createNodeKey } from '../../../../packages/identity/src/node/signer.ts'
import { DAY_MS, HOUR_MS, newId, PureHost, START } from '../support/pure-host.ts'

async function listedIds(host: PureHost): Promise<readonly string[]> {
  const first = { ...host.ports, clusterId: host.clusterId, roots: host.cluster.trustBundle }
  const { evictions } = await id.verifyEvictionList(await host.list(), first)
  return evictions.entries.map((entry) => (entry.kind === 'node' ? entry.nodeId : entry.serial))
}

async function revokedSerials({ cluster, keys, ports }: PureHost): Promise<readonly (readonly string[])[]> {
  const pems = (await id.issueCrl(cluster, keys, ports)).split(/^(?=-----BEGIN )/m)
  return pems.map((pem) => new X509Crl(pem).entries.map(({ serialNumber }) => serialNumber))
}

const serialOf = (chain: string): string => id.parseCertificateChain(chain)[0]!.serial

describe('an evicted node', () => {
  it('is refused by the server, and by each node after its next list', async () => {
    const host = await PureHost.found()
    const other = await host.join()
    const node = await host.join()
    const peer = await host.verify(node.chain)
    const signedBefore = await host.sign(peer)
    host.evict(node)
    expect(host.evict(node)).toEqual([])
    await host.take(other)
    for (const trust of [host.cluster.trust, other.trust])
      await expect(host.verify(node.chain, trust)).rejects.toThrowCode('PEER_EVICTED')
    expect(() => host.run(signedBefore)).toThrowCode('NODE_EVICTED')
    expect(() => host.run({ type: 'confirm', peer, receipt: 'none' })).toThrowCode('NODE_EVICTED')
    await expect(host.sign(node.grant)).rejects.toThrowCode('NODE_EVICTED')
    await expect(host.service(node)).rejects.toThrowCode('NODE_EVICTED')
  })

  it('leaves the lists a week after the longest lifetime, and the state never', async () => {
    const host = await PureHost.found()
    const stays = await host.join({ lifetimeMs: 30 * DAY_MS })
    const node = await host.join({ lifetimeMs: DAY_MS })
    host.evict(node)
    await host.take(stays)
    host.now = START + 37 * DAY_MS
    expect(await listedIds(host)).toEqual([node.nodeId])

    host.now += 1000
    await host.certify(stays.grant)
    host.prune()
    await host.take(stays)
    expect(stays.trust.evictions.entries).toEqual([])
    expect(JSON.stringify(host.cluster)).not.toContain(serialOf(node.chain))
    await expect(host.certify(node.grant)).rejects.toThrowCode('NODE_EVICTED')

    // That time was wrong.
    host.now = START
    expect(await listedIds(host)).toEqual([node.nodeId])
    await expect(host.verify(node.chain)).rejects.toThrowCode('PEER_EVICTED')
  })

  it('stays in the CRL after a prune whose clock is ahead', async () => {
    const host = await PureHost.found()
    const node = await host.join({ lifetimeMs: DAY_MS })
    host.evict(node)
    await host.join()
    expect(host.prune(START + 80 * DAY_MS)).toHaveLength(1)
    expect(await revokedSerials(host)).toEqual([[serialOf(node.chain)]])
  })

  it('has a certificate in the CRL that a renewal whose clock was ahead took for expired', async () => {
    const host = await PureHost.found()
    const node = await host.join({ lifetimeMs: DAY_MS })
    const firstSerial = serialOf(node.chain)
    host.now += DAY_MS / 2
    await host.renew(node)
    host.now += 0.75 * DAY_MS
    await host.renew(node)
    host.now = START + DAY_MS / 2
    host.evict(node)
    expect((await revokedSerials(host))[0]).toContain(firstSerial)
  })

  it('has each certificate in the CRL of each root', async () => {
    const host = await PureHost.found()
    const node = await host.join()
    const serials = [serialOf(node.chain)]
    await host.join()
    await host.rotate()
    await host.renew(node)
    serials.push(serialOf(node.chain))
    host.evict(node)
    expect(await revokedSerials(host)).toEqual([serials.toSorted(), serials.toSorted()])
    host.keys.shift()
    await expect(revokedSerials(host)).rejects.toThrowCode('AUTHORITY_KEY_MISMATCH')
    await expect(host.list()).rejects.toThrowCode('AUTHORITY_KEY_MISMATCH')
  })
})

describe('an id that the registry lacks', () => {
  it('is evicted only with mayBeUnknown', async () => {
    const host = await PureHost.found()
    expect(() => host.evict({ nodeId: newId() })).toThrowCode('NODE_UNKNOWN')
  })

  it.each([
    ['the backup is from before the first join', 0, 0],
    ['the clock is behind', 1, -365 * DAY_MS],
  ])('is listed for a whole lifetime, although %s', async (_why, joins, errorMs) => {
    const host = await PureHost.found()
    if (joins > 0) await host.join()
    const nodeId = newId()
    host.run({ type: 'evict', nodeId, now: START + errorMs, mayBeUnknown: true })
    host.now += 97 * DAY_MS
    expect(await listedIds(host)).toEqual([nodeId])
  })
})

describe('a node', () => {
  it('refuses an older list', async () => {
    const host = await PureHost.found()
    const node = await host.join()
    const oldList = await host.list()
    host.evict(await host.join(), START - DAY_MS)
    await host.take(node)
    await expect(host.take(node, oldList)).rejects.toThrowCode('EVICTION_LIST_ROLLED_BACK')
  })

  it('takes the lists of a restored registry after a prune, and keeps the lost eviction', async () => {
    const host = await PureHost.found()
    const node = await host.join()
    const evicted = await host.join()
    const backup = host.cluster
    host.evict(evicted)
    await host.take(node)
    host.cluster = backup
    host.now += HOUR_MS
    await expect(host.take(node)).rejects.toThrowCode('EVICTION_LIST_ROLLED_BACK')
    host.prune()
    await host.take(node)
    await expect(host.verify(evicted.chain, node.trust)).rejects.toThrowCode('PEER_EVICTED')
  })

  it('takes the lists of a backup in which each certificate has expired, once it has renewed', async () => {
    const host = await PureHost.found()
    const node = await host.join({ lifetimeMs: HOUR_MS })
    const backup = host.cluster
    host.now += 0.75 * HOUR_MS
    await host.renew(node)
    host.evict(await host.join())
    await host.take(node)
    host.cluster = backup
    host.now += 0.5 * HOUR_MS
    expect(host.prune()).toEqual([])
    await host.renew(node)
    await host.take(node)
    expect(node.trust.evictions.sequence).toBe(host.now)
  })

  it('takes the lists of a backup that has only certificates from before the registry, after a prune', async () => {
    const host = await PureHost.enter(START + 30 * DAY_MS)
    const backup = host.cluster
    const node = await host.join()
    host.evict(await host.join())
    await host.take(node)
    host.cluster = backup
    host.now += HOUR_MS
    host.prune()
    await host.take(node)
    expect(node.trust.evictions.sequence).toBe(host.now)
  })

  it('accepts only a manager after a day without a list', async () => {
    const host = await PureHost.found()
    const { chain, trust } = await host.join({ role: 'manager' })
    host.now += DAY_MS
    await host.verify(chain, trust)
    host.now += 1
    await expect(host.verify(chain, trust)).rejects.toThrowCode('EVICTIONS_STALE')
    await id.verifyPeer(chain, { ...host.ports, ...trust, role: 'manager' })
    await host.verify(chain)
  })

  it('keeps the later end of two lists, but not the endless one of the server', async () => {
    const host = await PureHost.found()
    const node = await host.join()
    await host.take(node, await id.issueEvictionList(host.cluster, host.keys, { now: START, lifetimeMs: HOUR_MS }))
    expect(node.trust.evictions.validUntil).toBe(START + DAY_MS)
    const trust = await id.verifyEvictionList(await host.list(), { ...host.ports, ...host.cluster.trust })
    expect(trust.evictions.validUntil).toBe(START + DAY_MS)
  })

  it('refuses a list that no root of its cluster has signed for this time', async () => {
    const host = await PureHost.found()
    const node = await host.join()
    const head = { clusterId: node.trust.clusterId, sequence: START + 1, base: 0, issuedAt: START, validUntil: START }
    const sign = async (content: Parameters<typeof signList>[1], signer = host.keys[0]!, chain = '') => {
      const bytes = await signList(head, content, {
        signer,
        chain: chain === '' ? [] : id.parseCertificateChain(chain),
      })
      return Buffer.from(bytes).toString('base64')
    }
    const managerKey = createNodeKey()
    const managerChain = await host.certify({ nodeId: newId(), role: 'manager' }, await id.createCsr(managerKey))
    const other = await PureHost.found()
    const foreignRoots = encodeListRoots(host.cluster.trustBundle + other.cluster.trustBundle).map(encodeEviction)
    const listAt = (now: number) => id.issueEvictionList(host.cluster, host.keys, { now })
    const refusals = [
      ['EVICTION_LIST_MALFORMED', '{}'],
      ['EVICTION_LIST_MALFORMED', (await host.list()).slice(0, -8)],
      ['EVICTION_LIST_MALFORMED', await sign({ count: 2, digests: [new Uint8Array(32), new Uint8Array(32)] })],
      ['EVICTION_LIST_WRONG_CLUSTER', await other.list()],
      ['EVICTION_LIST_UNTRUSTED', await sign([], createNodeKey())],
      ['EVICTION_LIST_UNTRUSTED', await sign([], managerKey, managerChain)],
      ['EVICTION_LIST_NOT_YET_VALID', await listAt(START + 2 * HOUR_MS)],
      ['EVICTION_LIST_EXPIRED', await listAt(START - 2 * DAY_MS)],
      ['ROTATION_TARGET_UNFIT', await sign(foreignRoots)],
    ] as const
    for (const [code, list] of refusals) await expect(host.take(node, list)).rejects.toThrowCode(code)
    await expect(host.take(node, '{}')).rejects.toThrow('is not base64')
    await host.take(node, await sign([]))
  })
})

import * as id from 'leastwise/identity'
import { DAY_MS, decide, newCsr, newId, PureHost } from '../packages/identity/support/pure-host.ts'
import { decision } from './support/decision.ts'

const host = await PureHost.found()
const { clusterId, keys } = host
const ports = { ...host.ports, now: host.now }
const { now, verifier } = ports
const worker = await host.join({ zone: 'pay' })
const evicted = await host.join({ zone: 'pay' })
const [web, evictedWeb] = await Promise.all([host.service(worker), host.service(evicted)])
const oldList = await host.list()
host.evict(evicted)
await host.take(worker)
const list = await host.list()
const forgedPeer = await host.verify(await host.signOutside({ nodeId: newId(), role: 'worker' }))
const peer = await host.verify(worker.chain)
await host.rotate({ exposed: true })
const { cluster } = host
const csr = await newCsr()
// The mistakes include a `Date`, which cannot hold the server's own `validUntil`.
const serverTrust = { ...cluster.trust, evictions: { ...cluster.trust.evictions, validUntil: now } }

for (const [owner, { roots, evictions }] of Object.entries({ server: serverTrust, node: worker.trust }))
  decision(`verifyPeer refuses an evicted node with the trust of a ${owner}`, {
    bad: { chain: evicted.chain, clusterId, roots, evictions, now, verifier },
    good: { chain: worker.chain },
    run: ({ chain, ...options }) => id.verifyPeer(chain, options),
    nested: ['evictions'],
    more: { 'evictions: the signed list': { evictions: list } },
    accepts: {
      'evictions: omitted': 'optional',
      ...(owner === 'node' && { 'evictions.entries: empty': 'otherValue' }),
    },
  })

const serviceOptions = { clusterId, evictions: worker.trust.evictions, serviceRoots: web.serviceRoots, now, verifier }

decision('verifyService refuses the service of an evicted node', {
  bad: { ...serviceOptions, chain: evictedWeb.chain, service: 'web' },
  good: { chain: web.chain },
  run: ({ chain, ...options }) => id.verifyService(chain, options),
  foreign: { role: 'manager', nodeId: newId(), zones: ['shop'] },
})

decision('verifyService refuses another zone', {
  bad: { ...serviceOptions, service: 'web', zone: 'shop' },
  good: { zone: 'pay' },
  run: (options) => id.verifyService(web.chain, options),
  accepts: { 'zone: omitted': 'optional' },
})

decision('verifyEvictionList refuses an older list', {
  bad: { ...worker.trust, list: oldList, now, verifier },
  good: { list },
  run: ({ list: given, ...options }) => id.verifyEvictionList(given, options),
  nested: ['evictions'],
  accepts: { 'evictions.sequence: seconds': 'otherValue' },
})

decision('after a leak, a forged peer is not renewed', {
  bad: forgedPeer,
  good: peer,
  run: async (grant) => decide(cluster, await id.issueNodeCertificate(cluster, keys, csr, grant, ports)),
})

decision('confirm refuses a forged peer', {
  bad: { type: 'confirm', peer: { ...forgedPeer, nodeId: peer.nodeId }, receipt: worker.trust.receipt } as const,
  good: { peer },
  run: (command) => decide(cluster, command),
  nested: ['peer'],
})

decision('finish-rotation waits for a node', {
  bad: { type: 'finish-rotation', now } as const,
  good: { type: 'prune', now: now + DAY_MS },
  run: (command) => decide(cluster, command),
})

decision('issueServiceCertificate refuses an evicted node', {
  bad: { service: 'web', nodeId: evicted.nodeId },
  good: { nodeId: worker.nodeId },
  run: (grant) => id.issueServiceCertificate(cluster, keys, csr, grant, ports),
})

import { createSecureServer } from 'node:http2'
import { createServer } from 'node:tls'
import { serverContextOptions } from 'leastwise/identity/node/parts'
import {
  apply,
  crossed,
  founded,
  foundedOn,
  start,
  testRoot,
} from '../../../../test/blocks/membership/support/rotation-support.ts'
import { entry, pure } from '../../../../test/mistakes/support/catalogue.ts'
import { delegated, manager, now, root, signal, trust, worker } from '../../../../test/mistakes/support/cluster.ts'
import { listen, respond } from '../../../../test/mistakes/support/network.ts'
import { ADMISSION, applyAll, STATES } from '../../../../test/mistakes/support/pure-fixtures.ts'
import { planRotation } from '../../../packages/manager/src/ca/root/plan-rotation.ts'
import { countBehind, evictionsDue, stragglersOf } from '../../../packages/manager/src/ca/root/stragglers.ts'
import { classifyAddress, isClosedAddress } from '../../../packages/swarm/src/bind-guard/classify.ts'
import {
  guardAddress,
  guardedListen,
  isExposedConnection,
} from '../../../packages/swarm/src/node/bind-guard/bind-guard.ts'
import { learnBridges } from '../../../packages/swarm/src/node/phased-rotation/learn-bridges.ts'
import { observePeer } from '../../../packages/swarm/src/node/phased-rotation/observe-peer.ts'
import { observePresented } from '../../../packages/swarm/src/phased-rotation/observe.ts'
import { createRotationRoster } from '../../../packages/swarm/src/phased-rotation/roster.ts'
import { selfIssuedBridges } from '../../../packages/swarm/src/phased-rotation/self-issued-bridges.ts'
import { openConnection } from '../support/connections.ts'

const host = '127.0.0.1'
const [old, next] = [await testRoot('old', now), await testRoot('next', now)]
const rotation = start(next, await crossed(next, old, now), now)
const reissuing = founded(apply(foundedOn(old, now), rotation, { type: 'begin-reissue', now }))

pure('addresses', ({ watch }) => {
  const swarm = watch({ classifyAddress, isClosedAddress, isExposedConnection })
  return [swarm.isClosedAddress(swarm.classifyAddress(host)!), swarm.isExposedConnection(host)]
})

pure(
  'the nodes in a rotation of the root',
  ({ identity, watch }) => {
    const swarm = watch({ createRotationRoster, observePresented, selfIssuedBridges })
    swarm.observePresented(worker.chain, trust)
    swarm.selfIssuedBridges(delegated.chain, trust)
    const membership = applyAll(identity.membership, identity.membership.initial, ...ADMISSION)
    const roster = swarm.createRotationRoster({ isReachable: () => true }).of(membership)
    const rules = watch({ countBehind, evictionsDue, planRotation, stragglersOf })
    rules.countBehind(reissuing, roster, now)
    const members = [{ nodeId: worker.peer.nodeId, reachable: true }]
    rules.stragglersOf(reissuing, members, now)
    rules.evictionsDue(reissuing, members, now)
    rules.planRotation(reissuing, { members, load: { issueLatencyMs: 1, queueDepth: 0 }, now })
  },
  { reused: STATES },
)

entry('the chains of a connection', async ({ watch }) => {
  const swarm = watch({ learnBridges, observePeer })
  const socket = await openConnection()
  for (const _ of [1, 2, 3]) swarm.observePeer(socket, trust)
  const port = await listen(createSecureServer(serverContextOptions(manager.tls), respond))
  await swarm.learnBridges({ ...trust, host, port, servername: 'swarm-manager', trustBundle: root.pem, signal })
})

entry('a guarded address', async ({ watch }) => {
  const swarm = watch({ guardAddress, guardedListen })
  const server = createServer()
  await swarm.guardAddress({ host, port: 0 })
  await swarm.guardedListen(server, { host, port: 0 })
  server.close()
})

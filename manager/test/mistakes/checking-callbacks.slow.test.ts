// Each callback with which a host of the manager checks a peer or a user. Add a row for each new one.

import { createServer as createHttpServer } from 'node:http'
import { createServer } from 'node:https'
import { createServer as createTlsServer } from 'node:tls'
import * as grpc from '@grpc/grpc-js'
import { createConsole } from 'leastwise/console'
import { peerOf, serverContextOptions, systemClock } from 'leastwise/identity/node/parts'
import type { SyncSignatureVerifier } from 'leastwise/identity/parts'
import { createSessionRegistry, createSwarmRoutes } from 'leastwise/swarm'
import * as swarm from 'leastwise/swarm/node'
import * as undici from 'undici'
import { onTestFinished } from 'vitest'
import { describeCheckingCallbacks } from '../../../test/mistakes/support/checking-callbacks.ts'
import { random, root, manager as serving, trust, verifier, worker } from '../../../test/mistakes/support/cluster.ts'
import { createEcho } from '../../../test/mistakes/support/echo.ts'
import { isAnswered } from '../../../test/mistakes/support/grpc-calls.ts'
import { pass } from '../../../test/mistakes/support/mistakes.ts'
import { isServed, listen, respond } from '../../../test/mistakes/support/network.ts'
import { checkAccess, isAuthorized } from '../../packages/swarm/src/access.ts'
import { observePeer } from '../../packages/swarm/src/node/phased-rotation/observe-peer.ts'
import { createLocalSwarmServer } from '../../packages/swarm/src/node/server/local-server.ts'
import { observePresented } from '../../packages/swarm/src/phased-rotation/observe.ts'
import { openAgents } from './support/agents.ts'
import { openConnection } from './support/connections.ts'

const { manager, web, shop } = await openAgents()
const WEB = { zone: 'web' }

async function serveWeb(admit: () => boolean = () => true): Promise<number> {
  const server = createServer(web.tls.serverOptions(), respond)
  web.tls.serve(server, { admit })
  return await listen(server)
}

const trustBundle = Buffer.from(root.pem)
const credentials = { ...worker.peer, ...worker.tls, trustBundle }
const asWorker = { kind: 'identity', credentials } as const

/** The options of a server of the node protocol, which gives the trust bundle to each caller that it admits. */
function swarmOptions(checks: Partial<swarm.SwarmServerOptions>): swarm.SwarmServerOptions {
  const { authorize = pass } = checks
  const rules = { clock: systemClock, sessions: createSessionRegistry({ random }), authorize }
  const routes = createSwarmRoutes({ trustBundle: () => trustBundle } as never, rules)
  return { routes, authorize, identify: (socket) => peerOf(socket, trust), ...checks }
}

async function callSwarm(checks: Partial<swarm.SwarmServerOptions>, linkChecks: object = {}): Promise<unknown> {
  const swarmServer = swarm.createSwarmServer(swarmOptions(checks))
  const server = createTlsServer({ ...serverContextOptions(serving.tls), ...swarmServer.serverOptions })
  swarmServer.attach(server)
  onTestFinished(async () => await swarmServer.close({ graceMs: 0 }))
  using link = swarm.openManagerLink(`127.0.0.1:${await listen(server)}`, { ...asWorker, ...linkChecks })
  return await link.ca.getRootCACertificate({})
}

async function callLocalSwarm(checks: Partial<swarm.SwarmServerOptions>): Promise<unknown> {
  using link = createLocalSwarmServer('local', swarmOptions(checks)).openLink(asWorker)
  return await link.ca.getRootCACertificate({})
}

type Verify = SyncSignatureVerifier['verify']

const admits = (): boolean => true

describeCheckingCallbacks({
  'admit of tls.serve': {
    accepts: admits,
    run: async (admit) => await isServed(await serveWeb(admit), { agent: shop.tls.agent(WEB, {}) }),
  },
  'admit of tls.serveGrpc': {
    accepts: admits,
    run: async (admit) =>
      await isAnswered(web.tls.serveGrpc(grpc, createEcho(), { admit }), (target) =>
        shop.tls.grpcChannel(grpc, { ...WEB, target }),
      ),
  },
  'checkServerIdentity of tls.agent': {
    accepts: pass,
    run: async (checkServerIdentity) =>
      await isServed(await serveWeb(), { agent: shop.tls.agent(WEB, { checkServerIdentity }) }),
  },
  'checkServerIdentity of a request with tls.agent': {
    accepts: pass,
    run: async (checkServerIdentity) =>
      await isServed(await serveWeb(), { agent: shop.tls.agent(WEB), checkServerIdentity }),
  },
  'checkServerIdentity of tls.dispatcher': {
    accepts: pass,
    run: async (checkServerIdentity) => {
      const dispatcher = shop.tls.dispatcher(undici, WEB, { connect: { checkServerIdentity } })
      onTestFinished(async () => await dispatcher.destroy())
      return (await undici.fetch(`https://127.0.0.1:${await serveWeb()}`, { dispatcher })).ok
    },
  },
  'authorize of createConsole': {
    accepts: admits,
    run: async (authorize) => {
      const port = await listen(createHttpServer(createConsole({ manager, authorize })))
      return (await fetch(`http://127.0.0.1:${port}/`)).ok
    },
  },
  'authorize of createSwarmRoutes': { accepts: admits, run: async (authorize) => await callSwarm({ authorize }) },
  'authorizeRenewal of createSwarmRoutes': {
    accepts: admits,
    run: (authorizeRenewal) =>
      checkAccess('docker.swarmkit.v1.Dispatcher/Heartbeat', worker.peer, { authorize: pass, authorizeRenewal }),
  },
  'authorize of createSwarmServer, at recheck': {
    accepts: admits,
    run: (authorize) => isAuthorized(authorize, worker.peer),
  },
  'identify of createSwarmServer': {
    accepts: () => worker.peer,
    run: async (identify) => await callSwarm({ identify }),
  },
  'identify of createLocalSwarmServer': {
    accepts: () => worker.peer,
    run: async (identify) => await callLocalSwarm({ identify }),
  },
  'authorize of openManagerLink': { accepts: admits, run: async (authorize) => await callSwarm({}, { authorize }) },
  'the verifier of observePresented': {
    accepts: verifier.verify,
    run: (verify: Verify) => observePresented(worker.chain, { ...trust, verifier: { verify } }),
  },
  'the verifier of observePeer': {
    accepts: verifier.verify,
    run: async (verify: Verify) => observePeer(await openConnection(), { ...trust, verifier: { verify } }),
  },
})

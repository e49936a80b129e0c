// The programs of a cluster, as its users write them.
import { createServer } from 'node:http'
import https from 'node:https'
import { askForToken, failureOf, report } from './outbox.mjs'
import { load } from './packages.mjs'
import { listenerOf, requireSuccess, send, TIMEOUT_MS } from './requests.mjs'

const address = process.env.MACHINE_ADDRESS
const origin = `http://${address}:8080`

function onEvent(event) {
  report('event', { event: JSON.stringify(event) })
  if (event.event === 'root-rotation-delayed' && event.code === 'TRUST_BUNDLE_ROOT_INVALID') report('root-from-future')
}

const reportEnd = (closed) =>
  void closed.then(
    (code = 'closed') => report('ended', { code }),
    (error) => report('ended', failureOf(error)),
  )

/** Serves proved requests on one port, and mutual TLS on another. */
function serve(me) {
  const byProof = async (request) => {
    let refusal = {}
    const peer = await me.http.peerOf(request, { onRefused: (given) => (refusal = given) })
    if (peer === null) throw Object.assign(new Error(refusal.reason), { code: `${refusal.code}: ${refusal.reason}` })
    report('served', { nodeId: peer.nodeId, proof: request.headers.dpop })
  }
  createServer(listenerOf(byProof)).listen(8080)
  const byTls = (request) => report('served', { nodeId: me.tls.peerOf(request).nodeId })
  const server = https.createServer(me.tls.serverOptions(), listenerOf(byTls))
  me.tls.serve(server, { admit: (peer) => peer !== null, onRefused: ({ code }) => onEvent({ refusedTls: code }) })
  server.listen(8443)
}

export async function manager({ directory, database, onStore, front, unlockKey, backup }) {
  const { openManager, restoreManager } = await load('cluster')
  if (backup !== undefined) await restoreManager({ file: backup, unlockKey, directory })
  const { blockStore, replicaLog } = database === undefined ? {} : await import('./database.mjs')
  const shared = () => (onStore ? { store: blockStore(database) } : { log: replicaLog(database) })
  const home = database === undefined ? { directory } : shared()
  const addresses = { listen: `${address}:4242`, advertise: `${front}:4242`, url: `http://${front}/leastwise`, origin }
  const me = await openManager({ ...home, ...addresses, unlockKey, onEvent })
  reportEnd(me.closed)
  me.http.attach(createServer((_request, response) => response.writeHead(404).end()).listen(80))
  serve(me)
  report('opened', { nodeId: me.id })
  return {
    manager: me,
    close: me.close,
    evict: async (nodeId) => await me.nodes.evict(nodeId),
    invite: async (options) => (await me.tokens.create({ role: 'worker', zone: 'web', ...options })).token,
    unapproved: async () => [
      ...(await me.nodes.waiting()).filter(({ approvedUntil }) => !approvedUntil).map(({ id }) => id),
      ...me.nodes.list({ state: 'duplicated' }).map(({ id }) => id),
    ],
    rotateRoot: async () => await me.root.rotate({ tokenOverlapMs: 0 }),
    runTask: async (nodeId) => {
      const signal = AbortSignal.timeout(TIMEOUT_MS)
      const { id } = await me.tasks.create({ nodeId, spec: {} })
      const { state, message } = await me.tasks.ended(id, { signal })
      if (state !== 'complete') throw Object.assign(new Error(message), { code: `${state}: ${message}` })
    },
  }
}

/** With `asksForTokens`, the option `token` is a function. */
export async function node({ kind, token, asksForTokens, ...options }) {
  const open = kind === 'worker' ? (await load('cluster')).openNode : (await load('cluster/agent')).openAgent
  const me = await open({
    ...options,
    ...(asksForTokens ? { token: askForToken } : token === undefined ? {} : { token }),
    origin,
    onEvent: (event) => {
      if (event.event === 'joined') report('joined', { nodeId: event.nodeId })
      if (event.event === 'joined' || event.event === 'renewed') report('certified', { notAfter: event.notAfter })
      onEvent(event)
    },
  })
  reportEnd(me.closed)
  me.run(() => ({ message: 'done' }))
  serve(me)
  report('opened', { nodeId: me.id })
  const agents = { manager: me.tls.agent({ role: 'manager' }), worker: me.tls.agent({ zone: 'web' }) }
  return {
    close: me.close,
    callWithProof: async (host) => {
      const response = await me.http.fetch(`http://${host}:8080/`, { signal: AbortSignal.timeout(TIMEOUT_MS) })
      requireSuccess(response.status, await response.text())
    },
    callWithTls: async (host, role) => await send(`https://${host}:8443/`, { agent: agents[role] }),
  }
}

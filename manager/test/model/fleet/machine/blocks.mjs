// An orchestrator on the blocks, as the manual shows it. Its manager serves nodes with `url`, and nodes with a transport
// of their own.
import { subscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import https from 'node:https'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { failureOf, report } from './outbox.mjs'
import { load } from './packages.mjs'
import { separateJitter } from './random.mjs'
import { listenerOf, send } from './requests.mjs'

const { openCa, openIdentity } = await load('identity/node')
const { openSecrets, receiveSecrets } = await load('secrets/node')
const { openJoinTokens } = await load('tokens/node')

const reportFailure = (during, error) => report('event', { event: JSON.stringify({ during, ...failureOf(error) }) })

const tellLaws = (kind, facts) => report('for-event-laws', { report: { kind, ...facts } })
const onEvent = (event) => tellLaws('block-event', { json: JSON.stringify(event) })
/** The last part of a token or an unlock key is the secret one. */
function confidential(credential) {
  tellLaws('confidential', { text: credential.split('-').at(-1) })
  return credential
}
/** A bare number could be part of an event by chance. */
const VALUE_PREFIX = 'the value '

/** The ports of `serveHttps`, and of the routes that the program has written itself. */
const [PORT, OWN_PORT] = [8443, 8080]
const SECRETS_PATH = '/.leastwise/v1/secrets'

/** The listener does not check its client, so only `serveHttps` keeps an evicted node out. */
function serveMembers(me, options) {
  const listener = listenerOf(({ socket }) => report('served', { nodeId: socket.getPeerCertificate().subject.CN }))
  me.serveHttps(options, listener).listen(PORT)
}

function serveOwnRoutes(me, port, routes) {
  const all = { '/': (request) => report('served', { nodeId: me.peerOf(request).nodeId }), ...routes }
  const listener = listenerOf(async (request) => await all[request.url](request))
  https.createServer(me.serverOptions({ anonymous: true }), listener).listen(port)
}

function reportSecrets(nodeId, answer) {
  const { set } = JSON.parse(answer || '{}')
  if (set === undefined) return answer
  report('served', { nodeId })
  for (const { name, valueVersion = 1, value } of JSON.parse(set).changes.flatMap(({ item }) => item.secret ?? []))
    tellLaws('value-sent', { nodeId, name, version: valueVersion, value: atob(value) })
  return answer
}

/** No listener sees the routes of `serveHttps`, so this looks at their responses. */
function watchSecretsRoute({ request, response, socket }) {
  if (request.url !== SECRETS_PATH) return
  const [end, nodeId] = [response.end.bind(response), socket.getPeerCertificate().subject?.CN]
  response.end = (body) => end(reportSecrets(nodeId, body))
}

/** The program ends with these codes, as the manual advises. */
const ENDS = ['PEER_EVICTED', 'NODE_EVICTED', 'PEER_UNTRUSTED']
/** After these causes of a failed renewal, an expired node needs a token. The errors of TLS mean another root. */
const NO_RETURN =
  /^(NODE_(EVICTED|UNKNOWN)|RECOVERY_KEY_SUPERSEDED|IDENTITY_EXPIRED|PEER_UNTRUSTED|SELF_SIGNED_|UNABLE_TO_)/

function onFailure(during, error) {
  reportFailure(during, error)
  const isLost = error.code === 'IDENTITY_EXPIRED' && NO_RETURN.test(error.cause?.code)
  if (isLost || ENDS.includes(error.code)) report('ended', failureOf(error))
}

export async function manager({ directory, database, unlockKey, lifetimeMs }) {
  const home = database === undefined ? { directory } : { store: (await import('./database.mjs')).blockStore(database) }
  const shared = { unlockKey: confidential(unlockKey), onEvent }
  const ca = await openCa({ ...home, ...shared, lifetimeMs })
  const trustBundle = ca.rotateRoot === undefined ? ca.trustBundle : () => ca.trustBundle
  const tokens = await openJoinTokens({ ...home, ...shared, trustBundle })
  const secrets = await openSecrets({ ...home, ...shared, ca })
  const me = await openIdentity({ directory, ...shared, ca, onRenewalFailed: (error) => onFailure('renewal', error) })
  serveMembers(me, { tokens, secrets })
  subscribe('http.server.request.start', watchSecretsRoute)
  serveOwnRoutes(me, OWN_PORT, {
    '/join': async (request) => {
      const { csr, token } = JSON.parse(await text(request))
      return await ca.sign(csr, await tokens.redeem(token, { csr }))
    },
    '/renew': async (request) => await ca.renew(await text(request), () => me.peerOf(request)),
    '/list': async (request) => me.peerOf(request) && (await ca.evictions()),
    '/work': async (request) => {
      const peer = me.peerOf(request, 'worker')
      return reportSecrets(peer.nodeId, await secrets.assignments(peer, await text(request)))
    },
  })
  report('opened', { nodeId: me.nodeId })
  return {
    ca,
    tokens,
    evict: ca.evict,
    rotateRoot: ca.rotateRoot,
    // `nodes` reads what the other manager has stored.
    isRotating: async () => await ca.nodes().then(() => ca.nextRoot !== null),
    root: () => ca.trustBundle,
    trustBundle: () => me.trustBundle,
    recordsOfCa: async () =>
      (await home.store.read('ca', 0)).map(({ index, record }) => ({
        index,
        record: Buffer.from(record).toString('base64'),
      })),
    inviteMany: async () => await tokens.create({ role: 'worker', zone: 'pay', uses: Infinity, lifetimeMs: Infinity }),
    invite: async () =>
      JSON.stringify([confidential((await tokens.create({ role: 'worker', zone: 'pay' })).token), ca.trustBundle]),
    giveSecret: async (nodeId, value) => {
      await secrets.put('card', confidential(VALUE_PREFIX + value), { zones: ['pay'] })
      await secrets.grant({ taskId: `task-${nodeId}`, nodeId, files: { card: 'card' } })
    },
    close: async () => {
      for (const block of [me, secrets, tokens, ca]) await block.close()
    },
  }
}

/**
 * Runs the tasks of a node, and returns a function that reads the secret of the last one. To save processor time, each
 * pause between two requests lasts for `pauseMs()`, or until that function is called.
 */
function runTasks(identity, ask, tmpfs, pauseMs) {
  let [last, wake] = ['/none', () => {}]
  const pause = (resolve) => setTimeout((wake = resolve), pauseMs())
  const clock = { now: Date.now, sleep: (ms, options) => (ms > 5000 ? sleep(ms, null, options) : new Promise(pause)) }
  const read = () => {
    const value = readFileSync(`${last}/card`, 'utf8')
    tellLaws('value-held', { nodeId: identity.nodeId, value })
    return value.slice(VALUE_PREFIX.length)
  }
  const run = async ({ directory, signal }) => {
    last = directory
    read()
    await once(signal, 'abort')
    report('task-stopped', {})
  }
  const ended = receiveSecrets({ identity, ...(ask && { ask }), run, tmpfs, clock, onError: () => {} })
  void ended.then(() => report('ended', { code: 'evicted' }))
  return () => {
    wake()
    return read()
  }
}

const post = async (url, body, { agent }) => await send(url, { agent, method: 'POST' }, body)

/** The identity fetches the evictions by itself. It warns if that fails for another cause than an outage. */
async function openAtUrl(host, options, fail) {
  process.on('warning', (warning) => fail('warning', warning))
  const url = `https://${host}:${PORT}`
  const me = await openIdentity({ ...options, url })
  serveMembers(me, {})
  const poll = async () => {
    if (me.isEvicted) throw Object.assign(new Error('isEvicted'), { code: 'NODE_EVICTED' })
  }
  return { me, poll, steal: async () => await post(url + SECRETS_PATH, '{"after":""}', me.clientOptions()) }
}

async function openWithOwnTransport(host, options, trustBundle) {
  const url = `https://${host}:${OWN_PORT}`
  const me = await openIdentity({
    ...options,
    ...(trustBundle && { trustBundle }),
    join: async (csr, via) => await post(`${url}/join`, JSON.stringify({ csr, token: options.token }), via),
    renew: async (csr, via) => await post(`${url}/renew`, csr, via),
  })
  serveOwnRoutes(me, PORT, {})
  const ask = async (after, via) => await post(`${url}/work`, after, via)
  const poll = async () => await me.updateEvictions(await post(`${url}/list`, '', me.clientOptions()))
  return { me, ask, poll, steal: async () => await ask('', me.clientOptions()) }
}

/** A thief has a copy of a directory. It ignores its eviction, and it keeps asking for certificates and secrets. */
export async function node({ directory, managers: [host], token: invitation = '[]', kind, isThief, tmpfs }) {
  // This node works on real files during its requests, so its other random draws may differ between runs.
  if (tmpfs !== undefined) separateJitter()
  const [token, trustBundle] = JSON.parse(invitation)
  const fail = isThief ? reportFailure : onFailure
  const options = {
    directory,
    token,
    onEvent,
    onRenewed: () => report('event', { event: '"renewed"' }),
    onRenewalFailed: (error) => fail('renewal', error),
  }
  const { me, ask, poll, steal } =
    kind === 'url' ? await openAtUrl(host, options, fail) : await openWithOwnTransport(host, options, trustBundle)
  report('opened', { nodeId: me.nodeId })
  let pollMs = 60_000
  void (async () => {
    for (; ; await sleep(isThief ? pollMs / 2 : pollMs)) {
      if (isThief) await steal().catch(() => {})
      await poll().catch((error) => fail('poll', error))
    }
  })()
  return {
    close: me.close,
    renew: me.renewNow,
    trustBundle: () => me.trustBundle,
    readSecret: tmpfs && runTasks(me, ask, tmpfs, () => pollMs),
    pollEvery: (ms) => void (pollMs = ms),
    callWithTls: async (to, role) => await send(`https://${to}:${PORT}/`, me.clientOptions({ role })),
  }
}

// An orchestrator on the blocks, as the manual shows it.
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

function serve(me, routes) {
  const all = { '/': (request) => report('served', { nodeId: me.peerOf(request).nodeId }), ...routes }
  const listener = listenerOf(async (request) => await all[request.url](request))
  https.createServer(me.serverOptions(), listener).listen(8443)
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
  const ca = await openCa({ ...home, unlockKey, lifetimeMs })
  const trustBundle = ca.rotateRoot === undefined ? ca.trustBundle : () => ca.trustBundle
  const tokens = await openJoinTokens({ ...home, unlockKey, trustBundle })
  const secrets = await openSecrets({ ...home, unlockKey, ca })
  const me = await openIdentity({ directory, unlockKey, ca, onRenewalFailed: (error) => onFailure('renewal', error) })
  serve(me, {
    '/join': async (request) => {
      const { csr, token } = JSON.parse(await text(request))
      return await ca.sign(csr, await tokens.redeem(token, { csr }))
    },
    '/renew': async (request) => await ca.renew(await text(request), () => me.peerOf(request)),
    '/list': async (request) => me.peerOf(request) && (await ca.evictions()),
    '/work': async (request) => {
      const peer = me.peerOf(request, 'worker')
      const answer = await secrets.assignments(peer, await text(request))
      if (JSON.parse(answer).set !== undefined) report('served', { nodeId: peer.nodeId })
      return answer
    },
  })
  report('opened', { nodeId: me.nodeId })
  return {
    evict: ca.evict,
    rotateRoot: ca.rotateRoot,
    invite: async () => JSON.stringify([(await tokens.create({ role: 'worker', zone: 'pay' })).token, ca.trustBundle]),
    giveSecret: async (nodeId, value) => {
      await secrets.put('card', value, { zones: ['pay'] })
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
  const run = async ({ directory, signal }) => {
    last = directory
    await once(signal, 'abort')
    report('task-stopped', {})
  }
  const ended = receiveSecrets({ identity, ask, run, tmpfs, clock, onError: () => {} })
  void ended.then(() => report('ended', { code: 'evicted' }))
  return () => {
    wake()
    return readFileSync(`${last}/card`, 'utf8')
  }
}

/** A thief has a copy of a directory. It ignores its eviction, and it keeps asking for certificates and secrets. */
export async function node({ directory, managers: [host], token: invitation = '[]', isThief, tmpfs }) {
  // This node works on real files during its requests, so its other random draws may differ between runs.
  if (tmpfs !== undefined) separateJitter()
  const [token, trustBundle] = JSON.parse(invitation)
  const post = async (path, body, { agent }) =>
    await send(`https://${host}:8443${path}`, { agent, method: 'POST' }, body)
  const fail = isThief ? reportFailure : onFailure
  const me = await openIdentity({
    directory,
    ...(token === undefined ? {} : { token, trustBundle }),
    join: async (csr, via) => await post('/join', JSON.stringify({ csr, token }), via),
    renew: async (csr, via) => await post('/renew', csr, via),
    onRenewed: () => report('event', { event: '"renewed"' }),
    onRenewalFailed: (error) => fail('renewal', error),
  })
  serve(me, {})
  report('opened', { nodeId: me.nodeId })
  const ask = async (after, via) => await post('/work', after, via)
  let pollMs = 20_000
  const poll = async () => {
    if (isThief) await ask('', me.clientOptions()).catch(() => {})
    await me.updateEvictions(await post('/list', '', me.clientOptions()))
  }
  void (async () => {
    for (; ; await sleep(pollMs)) await poll().catch((error) => fail('poll', error))
  })()
  return {
    close: me.close,
    renew: me.renewNow,
    readSecret: tmpfs && runTasks(me, ask, tmpfs, () => 3 * pollMs),
    pollEvery: (ms) => void (pollMs = ms),
    callWithTls: async (to, role) => await send(`https://${to}:8443/`, me.clientOptions({ role })),
  }
}

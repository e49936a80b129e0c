// The hub and each site are separate clusters. They share no root, no storage and no unlock key.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { openJoinTokens } from 'leastwise/tokens/node'

/** A site stores each input of the hub as a secret with this prefix. Give no local secret such a name. */
const INPUT_PREFIX = 'hub.'
const RECONCILE_MS = 250
const RESTART_MS = 5000

/** Opens the server of one cluster. The further options are those of `openCa`. */
async function openCluster({ directory, unlockKey, host = '127.0.0.1', port = 0, ...options }) {
  const shared = { directory, unlockKey }
  let ca, tokens, secrets, me, server
  async function close() {
    if (server) await new Promise((resolve) => server.close(resolve))
    for (const block of [me, secrets, tokens, ca]) await block?.close()
  }
  try {
    ca = await openCa({ ...shared, ...options })
    tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
    secrets = await openSecrets({ ...shared, ca })
    me = await openIdentity({ directory, unlockKey, ca })
    server = me.serveHttps({ tokens, secrets })
    await once(server.listen(port, host), 'listening')
  } catch (error) {
    await close()
    throw error
  }
  const url = `https://${host.includes(':') ? `[${host}]` : host}:${server.address().port}`
  const invite = async (zone) => (await tokens.create({ role: 'worker', zone })).token
  return { ca, secrets, me, server, url, invite, close }
}

/** To the hub, a site is one worker in a zone of its own. Its desired state is a secret of that zone. */
export async function openHub(options) {
  const hub = await openCluster(options)
  hub.server.on('request', async (request, response) => {
    try {
      // The certificate names the site. Nothing in the request does.
      const peer = hub.me.peerOf(request)
      response.end(await hub.secrets.read(peer, peer.zone))
    } catch (error) {
      response.writeHead(403).end(error.code)
    }
  })
  /** `desired` maps each service that should run to its input, a string that is not empty. */
  const deploy = async (site, desired) => await hub.secrets.put(site, JSON.stringify(desired), { zones: [site] })
  return { ...hub, deploy }
}

/** Runs `uplink.mjs`, and restarts it. The hub can crash that process, so it has a small heap and no key of the site. */
async function runUplink(options, onMessage, signal) {
  const limits = { env: {}, execArgv: ['--max-old-space-size=128'], stdio: 'ignore', killSignal: 'SIGKILL', signal }
  while (!signal.aborted) {
    const child = fork(new URL('uplink.mjs', import.meta.url), limits)
    child.on('message', onMessage).on('error', (error) => onMessage({ problem: error.message }))
    if (child.connected) child.send(options)
    // An uplink that is still starting would write to its directory before it notices the end of this process.
    const kill = () => child.kill('SIGKILL')
    process.prependListener('exit', kill)
    await new Promise((resolve) => child.once('close', resolve))
    process.off('exit', kill)
    if (child.exitCode !== 0) onMessage({ problem: `it has crashed with ${child.signalCode ?? child.exitCode}` })
    await sleep(RESTART_MS, undefined, { signal }).catch(() => undefined)
  }
}

/** Returns a function that starts, updates and stops services. The hub chooses no name, no node and no local secret. */
function createReconciler({ ca, secrets }, services, report) {
  const [storedInputs, checked] = [new Map(), new Set()]

  async function stop(taskId) {
    await secrets.release(taskId)
    await secrets.remove(INPUT_PREFIX + taskId)
  }
  async function run(taskId, secret, input) {
    const name = INPUT_PREFIX + taskId
    if (input !== undefined && (!secret || input !== storedInputs.get(name))) {
      await secrets.put(name, input, { zones: ['work'] })
      storedInputs.set(name, input)
    }
    const files = { ...services[taskId], input: name }
    if (secret?.users.length > 0) {
      if (checked.has(taskId)) return
      // A grant from before this start may have files that the allowlist no longer has.
      const granted = (await secrets.grants()).find((grant) => grant.taskId === taskId)
      if (!isDeepStrictEqual({ ...granted?.files }, files)) await secrets.release(taskId)
      checked.add(taskId)
      return
    }
    // Your scheduler chooses here.
    const node = (await ca.nodes()).find(({ zone, expiresAt }) => zone === 'work' && expiresAt > Date.now())
    if (node) await secrets.grant({ taskId, nodeId: node.nodeId, files })
  }

  return async (desired) => {
    const inputs = (await secrets.list()).filter(({ name }) => name.startsWith(INPUT_PREFIX))
    const stored = new Map(inputs.map((secret) => [secret.name.slice(INPUT_PREFIX.length), secret]))
    for (const taskId of new Set([...Object.keys(services), ...stored.keys()])) {
      // Until the hub has responded, the stored inputs count.
      const isWanted = Object.hasOwn(services, taskId) && (desired ?? stored).has(taskId)
      try {
        if (isWanted) await run(taskId, stored.get(taskId), desired?.get(taskId))
        else if (stored.has(taskId)) await stop(taskId)
        report(`service ${taskId}`, undefined)
      } catch (error) {
        report(`service ${taskId}`, error.message)
      }
    }
  }
}

/**
 * `services` is the site's allowlist. It maps each service that the hub may start to its files of local secrets.
 * `uplink` has the options of `openIdentity` for the hub, except functions, and `pollMs`. `log` gets each new problem.
 */
export async function openSite({ uplink, services, log = console.error, ...options }) {
  const site = await openCluster(options)
  const stop = new AbortController()
  const problems = new Map()
  let desired

  function report(part, problem) {
    if (problem !== undefined && problem !== problems.get(part) && !stop.signal.aborted) log(`${part}: ${problem}`)
    problems.set(part, problem)
  }
  function onMessage({ inputs, problem }) {
    if (inputs) desired = new Map(inputs)
    report('uplink', problem)
  }
  async function keepReconciling() {
    const reconcile = createReconciler(site, services, report)
    while (!stop.signal.aborted) {
      report('storage', await reconcile(desired).catch((error) => error.message))
      await sleep(RECONCILE_MS)
    }
  }
  const loops = Promise.all([keepReconciling(), runUplink(uplink, onMessage, stop.signal)])
  async function close() {
    stop.abort()
    await loops.finally(site.close)
  }
  return { ...site, close }
}

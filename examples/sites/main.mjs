// Runs a hub and two sites, and lets the east misbehave. To fit into one command, all but the uplinks share this
// process. On real machines, each server, worker and gateway needs its own.
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseCertificateChain } from 'leastwise/identity'
import { generateUnlockKey, openIdentity } from 'leastwise/identity/node'
import { receiveSecrets } from 'leastwise/secrets/node'
import { call, createAttacker, readSecrets, renewAs } from './attacker.mjs'
import { openHub, openSite } from './servers.mjs'

const TIME_LIMIT_MS = 120_000
const folder = mkdtempSync(join(tmpdir(), 'sites-'))
const home = (name) => ({ directory: join(folder, name), unlockKey: generateUnlockKey() })
const problems = []
const opened = []

function closeAtEnd(part) {
  opened.unshift(part)
  return part
}
function fail(error) {
  console.error([`The example has stopped: ${error.message}`, ...problems].join('\n'))
  process.exit(1)
}
process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }))
process.on('SIGINT', () => process.exit(130))
setTimeout(() => fail(new Error(`it has not finished in ${TIME_LIMIT_MS / 1000} seconds`)), TIME_LIMIT_MS).unref()

const joinAt = async (site, name, zone) =>
  closeAtEnd(await openIdentity({ ...home(name), url: site.url, token: await site.invite(zone) }))

async function addWorker(site, name) {
  const identity = await joinAt(site, name, 'work')
  const stop = new AbortController()
  let files
  async function run({ directory, signal }) {
    files = directory
    await once(signal, 'abort')
  }
  const onError = (error) => problems.push(`${name}: ${error.message}`)
  // On a machine without a tmpfs, this fails at once.
  const ended = receiveSecrets({ identity, run, onError, signal: stop.signal }).catch(fail)
  async function close() {
    stop.abort()
    await ended
  }
  closeAtEnd({ close })
  const read = (file) => files && readFileSync(join(files, file), 'utf8')
  async function waitFor(input) {
    while (read('input') !== input) await sleep(50)
    console.log(`  ${name} runs with ${read('db')} and ${read('input')}`)
  }
  return { identity, waitFor }
}

async function addSite(hub, name, caOptions) {
  await hub.deploy(name, { backup: `${name}-licence` })
  const uplink = { ...home(`${name}-uplink`), url: hub.url, token: await hub.invite(name) }
  const site = await openSite({
    ...home(name),
    ...caOptions,
    uplink: { ...uplink, pollMs: 500 },
    services: { backup: { db: 'db' } },
    log: (problem) => problems.push(`${name}: ${problem}`),
  })
  closeAtEnd(site)
  await site.secrets.put('db', `${name}-password`, { zones: ['work'] })
  const { identity: worker, waitFor } = await addWorker(site, `${name}-1`)
  await waitFor(`${name}-licence`)
  return { ...site, name, uplink, worker, waitFor }
}

/** A gateway joins the cluster of its callers, so each caller on its port is from that site. */
async function addGateway(owner, callers) {
  const identity = await joinAt(callers, `${owner.name}-gateway`, owner.name)
  const greet = (request, response) => response.end(`hello ${callers.name}/${identity.peerOf(request).zone}`)
  const server = closeAtEnd(identity.serveHttps({}, greet))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { identity, url: `https://127.0.0.1:${server.address().port}` }
}

/** Prints what really happens. */
async function attempt(what, result) {
  const outcome = await result.catch((error) => `refused with ${error.code ?? error.message}`)
  console.log(`  ${what.padEnd(40)}${[outcome].flat().join(', ')}`)
}

async function main() {
  console.log('A hub deploys a service to two sites.')
  const { caOptions, forge, poseAsServer, evict } = await createAttacker()
  const hub = closeAtEnd(await openHub(home('hub')))
  const east = await addSite(hub, 'east', caOptions)
  const west = await addSite(hub, 'west')
  const gateway = await addGateway(west, east)
  await attempt("east-1 calls the west's gateway", call(gateway.url, east.worker.clientOptions({ zone: 'west' })))

  console.log('\nThe east misbehaves with its root key. It reaches what has joined it.')
  // The east's CA has no record of this certificate, and warns of that.
  await attempt('read the secrets of east-1', readSecrets(east, await forge(east.worker)))
  await attempt('pose as the server of east-1', poseAsServer(east, east.worker))
  await attempt('call the gateway as another zone', call(gateway.url, await forge({ ...east.worker, zone: 'pay' })))
  await attempt('evict the gateway', evict(gateway.identity))

  console.log('\nIt tries the same on the west.')
  const westUplink = { clusterId: hub.ca.clusterId, ...(await hub.ca.nodes()).find(({ zone }) => zone === 'west') }
  await attempt('read the secrets of west-1', readSecrets(west, await forge(west.worker)))
  await attempt('pose as the server of west-1', poseAsServer(west, west.worker))
  await attempt("call the hub as the west's uplink", call(hub.url, await forge(westUplink)))
  await attempt('evict west-1', evict(west.worker))

  console.log("\nIt uses its uplink's key at the hub, and gets only what is its own.")
  await east.close() // This frees the uplink's directory.
  const stolen = closeAtEnd(await openIdentity(east.uplink))
  await attempt("ask for the west's desired state", call(`${hub.url}/west`, stolen.clientOptions()))
  const renewed = renewAs(hub, stolen.clientOptions(), { role: 'manager', zone: 'west' }).then((chain) => {
    const [role, domain] = parseCertificateChain(chain)[0].dnsNames
    return `${role} in the zone ${domain.split('.')[1]}`
  })
  await attempt('renew as a manager in the zone west', renewed)

  console.log('\nThe hub evicts the east, and the west goes on.')
  await hub.ca.evict(stolen.nodeId)
  await hub.deploy('west', { backup: 'next-licence' })
  await west.waitFor('next-licence')
  await attempt('the east calls the hub', call(hub.url, stolen.clientOptions()))

  console.log('\nThe hub is down, and the west replaces its worker.')
  await hub.close()
  await west.ca.evict(west.worker.nodeId)
  await (await addWorker(west, 'west-2')).waitFor('next-licence')

  for (const part of opened) await part.close()
}

await main().catch(fail)

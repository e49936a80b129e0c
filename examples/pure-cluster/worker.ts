import { existsSync, readFileSync } from 'node:fs'
import { type ReceivedTrust, verifyEvictionList } from 'leastwise/identity'
import { anonymousContextOptions, clientContextOptions, systemPorts } from 'leastwise/identity/node'
import { createHold, decodeAssignmentSet, deliver, type GrantedTask, planDelivery, withdraw } from 'leastwise/secrets'
import { chooseTmpfs } from 'leastwise/secrets/node'
import { parseJoinToken, verifyTrustBundle } from 'leastwise/tokens'
import { createKeyAndCsr, Evicted, leafOf, post, renewalTimeOf, saveFile } from './io.js'
import { keepServices } from './services.js'

interface Identity {
  readonly nodeId: string
  readonly privateKey: string
  readonly certificateChain: string
  readonly trustBundle: string
  /** The result of the last eviction list. */
  readonly trust?: ReceivedTrust
}

async function join(url: string, token: string): Promise<Identity> {
  // Only this request goes to an unverified server. It has no secret, and the token proves its answer.
  const offered = await post(`${url}/root`, { rejectUnauthorized: false })
  const trustBundle = verifyTrustBundle(parseJoinToken(token), offered, systemPorts.digest)
  const { privateKey, csr } = await createKeyAndCsr()
  const answer = await post(`${url}/join`, anonymousContextOptions(trustBundle), { token, csr })
  return { ...JSON.parse(answer), privateKey, trustBundle: Buffer.from(trustBundle).toString() }
}

/** The token counts only at the first start. Await each call of the result before the next one. */
export async function startWorker({ url, file, token }: { url: string; file: string; token: string }) {
  if (!existsSync(file)) saveFile(file, JSON.stringify(await join(url, token)))
  let identity: Identity = JSON.parse(readFileSync(file, 'utf8'))
  const mount = chooseTmpfs({ name: identity.nodeId })
  const hold = createHold<GrantedTask>()
  /** The hold reports each change once, so a task stays here until its files are right. */
  const changed = new Set<string>()
  const services = keepServices(identity.nodeId, call)
  const certificate = () => leafOf(identity.certificateChain)
  let renewAt = renewalTimeOf(identity.certificateChain)

  async function call(path: string, body?: object): Promise<string> {
    const { trust } = identity
    const tls = clientContextOptions(identity, 'swarm-manager', trust)
    return await post(url + path, tls, { ...body, receipt: trust?.receipt })
  }

  /** The file comes first. The next call confirms a new root, and a restart must not lose that root. */
  function save(next: Identity): void {
    saveFile(file, JSON.stringify(next))
    identity = next
  }

  async function renew(): Promise<void> {
    const { privateKey, csr } = await createKeyAndCsr()
    save({ ...identity, privateKey, certificateChain: await call('/renew', { csr }) })
    renewAt = renewalTimeOf(identity.certificateChain)
  }

  async function followCluster(): Promise<void> {
    const { clusterId, list, mustRenew, services: grants } = JSON.parse(await call('/poll'))
    const known = identity.trust ?? { clusterId, roots: identity.trustBundle }
    const trust = await verifyEvictionList(list, { ...systemPorts, ...known })
    save({ ...identity, trust, trustBundle: trust.roots })
    await services.update(grants, trust)
    if (mustRenew) renewAt = 0
  }

  async function updateFiles(id: string): Promise<void> {
    const task = hold.tasks().find((each) => each.id === id)
    if (task === undefined) await withdraw(mount, id)
    // With null, the task runs as the worker's own user.
    else await deliver(mount, planDelivery(id, task.references, null), hold.reader(id), { replace: true })
    changed.delete(id)
  }

  async function fetchSecrets(): Promise<void> {
    const { updated, removed, refused } = hold.apply(decodeAssignmentSet(await call('/secrets')))
    if (refused !== undefined) console.error('the server has sent older values', refused)
    for (const id of [...removed, ...updated.map((task) => task.id)]) changed.add(id)
    // With RemoveIPC, systemd empties a user's part of /dev/shm at the logout.
    const present = await mount.list()
    for (const { id } of hold.tasks()) if (!present.includes(id)) changed.add(id)
    for (const id of changed) await updateFiles(id).catch(console.error)
  }

  /** Call it every few seconds. An outage of the server leaves the files, and an eviction wipes them. */
  async function poll(): Promise<void> {
    try {
      await followCluster().catch(async (error) => {
        if (error.cause !== 'PEER_UNKNOWN') throw error
        // The servers have no record of this certificate, as after a restore.
        await renew()
        await followCluster()
      })
      await fetchSecrets()
      if (Date.now() >= renewAt) await renew()
    } catch (error) {
      // A worker that has missed a rotation gets no answer at all, so it also looks at its own certificate.
      if (error instanceof Evicted || Date.now() > certificate().notAfter) {
        hold.clear()
        for (const id of await mount.list()) await withdraw(mount, id)
        await services.wipe()
      }
      throw error
    }
  }

  async function close(): Promise<void> {
    hold.clear()
    await mount.remove()
    await services.close()
  }

  return {
    nodeId: identity.nodeId,
    directory: mount.root,
    servicesDirectory: services.directory,
    certificate,
    renew,
    poll,
    close,
  }
}

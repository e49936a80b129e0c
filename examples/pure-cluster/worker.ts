import { existsSync, readFileSync } from 'node:fs'
import { createCsr, parseCertificate, renewalDelay } from 'leastwise/identity'
import {
  anonymousContextOptions,
  clientContextOptions,
  createNodeKey,
  exportPrivateKey,
  systemPorts,
} from 'leastwise/identity/node'
import { createHold, decodeAssignmentSet, deliver, type GrantedTask, planDelivery, withdraw } from 'leastwise/secrets'
import { chooseTmpfs } from 'leastwise/secrets/node'
import { parseJoinToken, verifyTrustBundle } from 'leastwise/tokens'
import { Evicted, post, saveFile } from './io.js'

interface Identity {
  readonly nodeId: string
  readonly privateKey: string
  readonly certificateChain: string
  readonly trustBundle: string
}

async function createKeyAndCsr() {
  const key = createNodeKey()
  return { privateKey: exportPrivateKey(key, 'pem'), csr: (await createCsr(key)).pem }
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
  const renewalDraw = Math.random()

  const call = (path: string, body?: object) => post(url + path, clientContextOptions(identity), body)
  const certificate = () => parseCertificate(identity.certificateChain)

  async function renew(): Promise<void> {
    const { privateKey, csr } = await createKeyAndCsr()
    const next = { ...identity, privateKey, certificateChain: await call('/renew', { csr }) }
    saveFile(file, JSON.stringify(next))
    identity = next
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
      await fetchSecrets()
      if (renewalDelay(certificate(), Date.now(), renewalDraw) === 0) await renew()
    } catch (error) {
      if (error instanceof Evicted) {
        hold.clear()
        for (const id of await mount.list()) await withdraw(mount, id)
      }
      throw error
    }
  }

  async function close(): Promise<void> {
    hold.clear()
    await mount.remove()
  }

  return { nodeId: identity.nodeId, directory: mount.root, certificate, renew, poll, close }
}

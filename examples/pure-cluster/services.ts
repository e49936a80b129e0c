// On a worker: keeps the three files that `openService` reads, in one directory for each task with a service.
import type { ClusterTrust } from 'leastwise/identity'
import { deliver, planDelivery, withdraw } from 'leastwise/secrets'
import { chooseTmpfs } from 'leastwise/secrets/node'
import { createKeyAndCsr, renewalTimeOf } from './io.js'

type Grant = { readonly taskId: string; readonly service: string }

interface Service {
  readonly name: string
  readonly pair: string
  readonly serviceRoots: string
  /** The roots of the worker when the certificate was issued. */
  readonly nodeRoots: string
  readonly renewAt: number
  /** The number of the eviction list in the files. */
  writtenSequence?: number
}

const FILES = [
  { secretId: 'pair', target: 'service.pem' },
  { secretId: 'roots', target: 'service-ca.pem' },
  { secretId: 'evictions', target: 'service-evictions' },
]

export function keepServices(nodeId: string, call: (path: string, body: object) => Promise<string>) {
  const mount = chooseTmpfs({ name: `${nodeId}-services` })
  const services = new Map<string, Service>()

  async function renewIfDue({ taskId, service: name }: Grant, trust: ClusterTrust): Promise<void> {
    const service = services.get(taskId)
    if (service?.name === name && service.nodeRoots === trust.roots && Date.now() < service.renewAt) return
    const { privateKey, csr } = await createKeyAndCsr()
    const { chain, serviceRoots } = JSON.parse(await call('/service', { taskId, csr }))
    services.set(taskId, {
      name,
      pair: privateKey + chain,
      serviceRoots,
      nodeRoots: trust.roots,
      renewAt: renewalTimeOf(chain),
    })
  }

  async function writeIfChanged(taskId: string, { evictions }: ClusterTrust, isPresent: boolean): Promise<void> {
    const service = services.get(taskId)
    if (service === undefined || (isPresent && service.writtenSequence === evictions.sequence)) return
    const contents = new Map([
      ['pair', service.pair],
      ['roots', service.serviceRoots],
      ['evictions', JSON.stringify(evictions)],
    ])
    const reader = { read: async (id: string) => contents.get(id) ?? '' }
    await deliver(mount, planDelivery(taskId, FILES, null), reader, { replace: true })
    service.writtenSequence = evictions.sequence
  }

  async function removeOthers(taskIds: readonly string[]): Promise<void> {
    for (const taskId of services.keys()) if (!taskIds.includes(taskId)) services.delete(taskId)
    for (const taskId of await mount.list()) if (!taskIds.includes(taskId)) await withdraw(mount, taskId)
  }

  async function update(grants: readonly Grant[], trust: ClusterTrust): Promise<void> {
    await removeOthers(grants.map((grant) => grant.taskId))
    const present = await mount.list()
    for (const grant of grants) {
      // An eviction must arrive even if the renewal fails.
      await renewIfDue(grant, trust).catch(console.error)
      await writeIfChanged(grant.taskId, trust, present.includes(grant.taskId)).catch(console.error)
    }
  }

  return { directory: mount.root, update, wipe: () => removeOthers([]), close: () => mount.remove() }
}

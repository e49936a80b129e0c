import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { issueCertificate, openAuthority, type Role, selfSignedRoot } from 'leastwise/identity'
import { createNodeKey, systemPorts } from 'leastwise/identity/node'
import { createId } from 'leastwise/tokens'
import { freePort } from '../free-port.ts'
import { cpuMs } from '../process-use.ts'
import { Client, createKeys, type Key } from './client.ts'
import { kill, POLL_MS, type ReadingSide, VALUE, type Worker } from './side.ts'

/** Starts the least that any server on Node must do for a new connection, with the same kind of certificates. */
export async function startFloorSide(directory: string, keys: readonly Key[]): Promise<ReadingSide> {
  const [signer, clusterId, port] = [createNodeKey(), createId(systemPorts.random), await freePort()]
  const root = await selfSignedRoot(signer, systemPorts)
  const ca = await openAuthority({ certificate: root, signer }, systemPorts)
  const issue = async ({ csr }: Key, role: Role): Promise<string> =>
    (
      await issueCertificate(
        ca,
        csr,
        { clusterId, nodeId: createId(systemPorts.random), role, lifetimeMs: 86_400_000 },
        systemPorts,
      )
    ).pem
  const own = (await createKeys(1))[0]!
  const options = {
    port,
    key: own.key,
    cert: await issue(own, 'manager'),
    ca: root.pem,
    log: join(directory, 'floor.log'),
  }
  const workers: Worker[] = []
  for (const [at, key] of keys.entries())
    workers.push({
      client: new Client({ port, at, secureContext: key.contextWith(await issue(key, 'worker'), root.pem) }),
    })

  let child: ChildProcess
  const read = async (at: number): Promise<unknown> =>
    Object.assign(workers[at]!, await workers[at]!.client.send('GET /db'))
  const side: ReadingSide = {
    ...{ name: 'the floor', workers, pauseMs: POLL_MS, read, watch: read },
    prepareRenewal: read,
    renew: async (at, { csr }) => {
      await workers[at]!.client.sendLast('POST /renew', { csr })
      await workers[at]!.client.sendLast('GET /db')
    },
    cpu: () => cpuMs(child.pid!) ?? 0,
    start: async () => {
      child = fork(join(import.meta.dirname, 'floor-server.js'), [JSON.stringify(options)], { execArgv: [] })
      await once(child, 'message')
    },
    put: async (_, value) => {
      child.send(value)
      await once(child, 'message')
    },
    [Symbol.asyncDispose]: async () => await kill(child),
  }
  await side.start()
  await side.put('db', VALUE)
  return side
}

import { once } from 'node:events'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { openSigner } from 'leastwise/identity/node'
import { parseCertificate } from 'leastwise/identity/parts'
import { expect, it } from 'vitest'
import { type Manager, Sandbox } from '../../cluster/support/cluster-processes.ts'
import { contentOfKeyFile } from '../../cluster/support/key-file-of-a-process.ts'

/** The key that a manager proves itself with to whoever connects. */
async function shownBy({ address }: Manager): Promise<string> {
  const [host, port] = address.split(':')
  const socket = connect({ host: host!, port: Number(port), rejectUnauthorized: false, ALPNProtocols: ['h2'] })
  socket.on('error', () => undefined)
  await once(socket, 'secureConnect')
  const { raw } = socket.getPeerCertificate()
  socket.destroy()
  return Buffer.from(parseCertificate(raw).publicKey).toString('hex')
}

it('a manager gets a new node key when autolock is turned on, and at each rotation of the unlock key', async () => {
  await using sandbox = new Sandbox()
  const manager = await sandbox.manager()
  const { privateKey } = await contentOfKeyFile(join(manager.data, 'state', 'node.key'))
  const open = Buffer.from(openSigner(privateKey).publicKey).toString('hex')
  const keys = [await shownBy(manager)]
  expect(keys).toEqual([open])
  for (const command of ['autolock/on', 'autolock/rotate']) {
    await manager.call(command)
    keys.push(await shownBy(manager))
  }
  expect(new Set(keys).size).toBe(3)
})

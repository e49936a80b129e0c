import { expect, it } from 'vitest'
import { requires } from '../../../support/probes.ts'
import { killHost } from './mac-host.ts'

it('a worker on a Mac warns once, and leaves no file or program when it is killed', requires('POSIX'), async () => {
  const stderr = await killHost(`
    const { generateUnlockKey, memoryStore, openCa, openIdentity } = await import('leastwise/identity/node')
    await (await placeSecrets({ db: 'first' }, onDisk)).close()
    const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
    const ca = await openCa(shared)
    const [secrets, identity] = [await openSecrets({ ...shared, ca }), await openIdentity({ ...shared, ca })]
    const peer = { nodeId: identity.nodeId, clusterId: ca.clusterId }
    await secrets.put('db', 'one')
    await secrets.grant({ taskId: 'a', nodeId: peer.nodeId, files: { db: 'db' } })
    const run = async (task) => {
      const { child } = await task.start('sh', ['-c', 'sleep 200 & ' + show + '; wait'], { stdio: [0, 'pipe', 2] })
      child.stdout.pipe(process.stdout)
    }
    await receiveSecrets({ identity, run, ask: (after) => secrets.assignments(peer, after), ...onDisk })`)
  expect(stderr.match(/LEASTWISE_\w+/g)).toEqual(['LEASTWISE_SECRETS_ON_DISK'])
})
